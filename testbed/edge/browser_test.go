//go:build edge

package edge

import (
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/internal/sim/rig"
)

const (
	// browserHost is no loopback name, so without TLS the browser has no crypto.subtle and sends no
	// Sec-Fetch headers.
	browserHost = "shop.example"
	// suffixHost lies directly below a public suffix.
	suffixHost    = "example.co.uk"
	galleryImages = 20
	// browserWait limits each step of the browser, only so that it cannot hang the test.
	browserWait = 2 * time.Minute
)

func TestChromiumIsClearedInAFloodAndGetsWholePagesAtEveryNode(t *testing.T) {
	for name, p := range map[string][2]string{
		"budget": {
			"budgets: [{name: origin, limit: 100/s, classes: [{name: cleared, reserve: 60%}, {name: uncleared, reserve: 40%}]}]",
			"budget: origin, default: {class: uncleared}, rules: [{match: {cleared: true}, class: cleared}]",
		},
		"key limit": {
			"key_limits: [{name: site, per: {host: true}, limit: 100/s, classes: [{name: cleared, reserve: 60%, match: {cleared: true}}, {name: uncleared, reserve: 40%}]}]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			tab, site := startBrowser(t), startBrowsedSite(t, p[0], p[1])
			site.wantWholePages(t, tab, "calm")
			if n := site.challenges(); n != 0 {
				t.Fatalf("got %v challenges in calm", n)
			}

			defer site.flood(t)()
			ctx, cancel := context.WithTimeout(t.Context(), browserWait)
			defer cancel()
			must(t, rig.Await(ctx, 200*time.Millisecond, func() bool { return site.challengesAt(1) && site.challengesAt(2) }))
			for _, address := range []string{"https://" + site.secure[2], "http://" + site.plain[1]} { // each needs its own cookie
				url, before, began := address+"/flood/?a=%3Cb%3E#part", site.challenges(), time.Now()
				browserOpen(t, tab, url)
				browserAwait(t, tab, `document.title == "gallery"`)
				t.Logf("%s: cleared after %v", address, time.Since(began).Round(time.Millisecond))
				if got, n := browserValue[string](t, tab, "location.href"), site.challenges()-before; got != url || n != 1 {
					t.Errorf("got %s after %v challenges, want %s after one", got, n, url)
				}
				must(t, rig.Sleep(ctx, time.Second))
			}
			before := site.challenges()
			site.wantWholePages(t, tab, "cleared")
			if site.challenges() != before {
				t.Error("a cleared visitor was challenged again")
			}
		})
	}
}

// browsedSite is three nodes in front of a gallery. Each has a listener with TLS and one without.
type browsedSite struct {
	cluster       *rig.Cluster
	secure, plain []string // browserHost with the port of each node
}

func startBrowsedSite(t *testing.T, limits, rules string) *browsedSite {
	t.Helper()
	origin := httptest.NewServer(http.HandlerFunc(serveGallery))
	t.Cleanup(origin.Close)
	r, err := rig.New("browser-")
	must(t, err)
	t.Cleanup(func() { r.Close(0) })
	cert, key := rig.NewCertificate()
	pem, err := r.Write("tls.pem", string(cert)+string(key))
	must(t, err)
	ports, err := rig.FreePorts("127.0.0.1", 3)
	must(t, err)
	plain := map[string]string{"a": ports[0], "b": ports[1], "c": ports[2]}
	common := fmt.Sprintf("backends: [{url: %q}], clearance: {challenge: true}, refusal_page: true, %s", origin.URL, rules)
	s := &browsedSite{}
	s.cluster, err = rig.NewCluster(r, rig.ClusterConfig{
		Binary: rig.Subak(), Nodes: []rig.ClusterNode{{Name: "a"}, {Name: "b"}, {Name: "c"}},
		Policy: func(n rig.ClusterNode) string {
			return fmt.Sprintf("%s\nlisteners:\n- {name: secure, listen: %q, tls: {cert_file: %q, key_file: %q}, %s}\n- {name: plain, listen: %q, %s}\n",
				limits, n.Proxy, pem, pem, common, plain[n.Name], common)
		},
	})
	must(t, err)
	for i, named := 0, strings.NewReplacer("127.0.0.1", browserHost).Replace; i < len(ports); i++ {
		must(t, s.cluster.Start(i))
		s.secure, s.plain = append(s.secure, named(s.cluster.Node(i).Proxy)), append(s.plain, named(ports[i]))
	}
	ctx, cancel := context.WithTimeout(t.Context(), browserWait)
	defer cancel()
	must(t, s.cluster.AwaitReady(ctx, nil, nil))
	must(t, rig.Sleep(ctx, 2*time.Second)) // buckets start empty
	return s
}

// serveGallery serves a page of images at every path that ends in a slash, and an image at every other.
func serveGallery(w http.ResponseWriter, r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, "/") {
		png.Encode(w, image.NewGray(image.Rect(0, 0, 8, 8)))
		return
	}
	fmt.Fprint(w, `<!doctype html><title>gallery</title><link rel="icon" href="data:,">`)
	for i := range galleryImages {
		fmt.Fprintf(w, `<img src="%d.png">`, i)
	}
}

// wantWholePages loads a page each second, three times at every node.
func (s *browsedSite) wantWholePages(t *testing.T, tab context.Context, when string) {
	t.Helper()
	for i := range 3 * len(s.secure) {
		url := fmt.Sprintf("https://%s/%s/%d/", s.secure[i%len(s.secure)], when, i)
		browserOpen(t, tab, url)
		if n := browserValue[int](t, tab, "[...document.images].filter(i => i.naturalWidth == 8).length"); n != galleryImages {
			t.Errorf("%s has %d of %d images", url, n, galleryImages)
		}
		must(t, rig.Sleep(t.Context(), time.Second))
	}
}

func (s *browsedSite) challenges() (sum float64) {
	for _, n := range s.cluster.Nodes {
		count, _ := n.Metrics().Sum("budget_gate_challenges_total")
		sum += count
	}
	return sum
}

// get returns the body of an uncleared request to a node, or "" after an error.
func (s *browsedSite) get(node int, path, accept string) string {
	r, _ := http.NewRequest("GET", "http://"+strings.Replace(s.plain[node], browserHost, "127.0.0.1", 1)+path, nil)
	r.Host, r.Header["Accept"] = browserHost, []string{accept}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

func (s *browsedSite) challengesAt(node int) bool {
	return strings.Contains(s.get(node, fmt.Sprintf("/%d/", time.Now().UnixNano()), "text/html"), `data-token="challenge.`)
}

// flood sends three times the limit to the first node only, until stop is called.
func (s *browsedSite) flood(t *testing.T) (stop func()) {
	// With fewer senders than may queue for a key's class, the flood would only be slowed down.
	const senders, rate = 150, 300
	ctx, cancel := context.WithCancel(t.Context())
	began := time.Now()
	var wg sync.WaitGroup
	for sender := range senders {
		wg.Go(func() {
			for i := sender; rig.Sleep(ctx, time.Until(began.Add(time.Duration(i)*time.Second/rate))) == nil; i += senders {
				s.get(0, fmt.Sprintf("/%d.png", i), "*/*")
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
		http.DefaultClient.CloseIdleConnections()
	}
}

// startBrowser returns the tab of a new Chromium, which resolves only the names of these tests, all to loopback.
func startBrowser(t *testing.T) context.Context {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatal("no chromium on the path; scripts/setup.sh installs it on Debian")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.IgnoreCertErrors,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP *.example 127.0.0.1, MAP "+suffixHost+" 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"), chromedp.WSURLReadTimeout(browserWait))
	allocator, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	tab, closeBrowser := chromedp.NewContext(allocator)
	t.Cleanup(closeBrowser)
	must(t, chromedp.Do(tab))
	return tab
}

// browserOpen loads a page, whatever its status.
func browserOpen(t *testing.T, tab context.Context, url string) {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browserWait)
	defer cancel()
	err := chromedp.Do(tab, chromedp.Navigate(url))
	if _, refused := errors.AsType[*chromedp.LoadError](err); !refused {
		must(t, err)
	}
}

func browserValue[T any](t *testing.T, tab context.Context, expression string) T {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browserWait)
	defer cancel()
	value, err := chromedp.Run(tab, chromedp.Evaluate[T](expression))
	must(t, err)
	return value
}

// browserAwait waits until a condition holds in a loaded page. The page may reload meanwhile.
func browserAwait(t *testing.T, tab context.Context, condition string) {
	t.Helper()
	tab, cancel := context.WithTimeout(tab, browserWait)
	defer cancel()
	if err := rig.Await(tab, 20*time.Millisecond, func() bool {
		holds, err := chromedp.Run(tab, chromedp.Evaluate[bool](`document.readyState == "complete" && `+condition))
		return err == nil && holds
	}); err != nil {
		t.Fatalf("waiting for %s: %v", condition, err)
	}
}
