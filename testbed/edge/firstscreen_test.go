//go:build edge

package edge

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/subak-io/subak/testbed/fleet"
)

const secretKey = "sk-live-<img src=x onerror=alert(1)>"

// onCall is a cluster of five nodes with the file of subak init, and an operator who looks at n1.
type onCall struct {
	*testing.T
	fleet  *fleet.Fleet
	nodes  []*fleet.Node
	client *http.Client
	seen   fleet.Admissions
	page   dashboardTab
}

// initFile returns the file of subak init, without the settings that a fleet makes.
func initFile(t *testing.T, backend string) string {
	shared := initSection(t, "nodes", "--nodes", "5", "--limit", "40/s", "--classes", "paid=70%,free=30%", "--class-header", "X-Class", "--each", "10/s", "--backend", backend)
	return regexp.MustCompile(`\$\{env:LISTEN[^}]*\}`).ReplaceAllLiteralString(shared, "$LISTENER")
}

// send offers requests of a class to the nodes in turn. Without a key, it uses many.
func (c *onCall) send(rate float64, class, key string, nodes ...*fleet.Node) (stop func()) {
	return fleet.Pace(c, rate, 64, func(turn int) {
		header := http.Header{"X-Class": {class}, "X-Api-Key": {cmp.Or(key, fmt.Sprint(class, turn%97))}}
		c.seen.Get(c.client, fmt.Sprint("http://", nodes[turn%len(nodes)].Listener, "/?page=", turn), header)
	})
}

func (c *onCall) reload(text string, nodes ...*fleet.Node) {
	for _, n := range nodes {
		n.Reload(text)
	}
}

// firstScreen returns the text that is in the viewport, and is not scrolled out of its box.
func (c *onCall) firstScreen() string {
	text, err := chromedp.Run(c.page.ctx, chromedp.Evaluate[string](`(() => {
		const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), range = document.createRange(), texts = [];
		while (walker.nextNode()) {
			range.selectNode(walker.currentNode);
			const box = range.getBoundingClientRect(), frame = walker.currentNode.parentElement.closest('.scroll')?.getBoundingClientRect();
			if (box.width && box.left >= 0 && box.right <= innerWidth && box.bottom <= Math.min(innerHeight, frame?.bottom ?? Infinity)) texts.push(walker.currentNode.data);
		}
		return texts.join(' ');
	})()`))
	must(c.T, err)
	return text
}

// expect checks that the first screen at both sizes and the beginning of subak status match the patterns,
// and that the page and the command show the same figures.
func (c *onCall) expect(name string, patterns ...string) {
	c.Helper()
	var status string
	for _, screen := range []struct {
		name          string
		width, height int64
	}{{"phone", 390, 844}, {"laptop", 1366, 768}} {
		must(c.T, chromedp.Do(c.page.ctx, chromedp.EmulateViewport(screen.width, screen.height)))
		var page, fault string
		for began := time.Now(); time.Since(began) < 40*time.Second; time.Sleep(500 * time.Millisecond) {
			page = c.firstScreen()
			status, _ = c.nodes[0].Run("status")
			if fault = firstFault(page, status, patterns); fault == "" {
				break
			}
		}
		c.save(name+"-"+screen.name, status)
		if fault != "" {
			c.Errorf("%s, on a %s: %s\n%s\n%s", name, screen.name, fault, page, status)
			return
		}
	}
}

func firstFault(page, status string, patterns []string) string {
	if strings.Contains(page+status, "sk-live") {
		return "a secret is shown"
	}
	overview, _, _ := strings.Cut(status, "\nnode ")
	for _, pattern := range patterns {
		if r := regexp.MustCompile("(?s)" + pattern); !r.MatchString(page) || !r.MatchString(overview) {
			return "no " + pattern
		}
	}
	for _, line := range strings.SplitN(overview, "\n", 3)[:2] {
		if !strings.Contains(page, line) {
			return "the page lacks the line " + line
		}
	}
	return ""
}

// save writes pictures of the first screen, and the status, to $SUBAK_SCREENSHOTS if that is set.
func (c *onCall) save(name, status string) {
	if screenshots == "" {
		return
	}
	must(c.T, os.WriteFile(filepath.Join(screenshots, name+".txt"), []byte(status), 0o644))
	for _, scheme := range []string{"dark", "light"} {
		must(c.T, chromedp.Do(c.page.ctx, chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
			_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
			return err
		})))
		png, err := chromedp.Run(c.page.ctx, chromedp.CaptureScreenshot())
		must(c.T, err)
		must(c.T, os.WriteFile(filepath.Join(screenshots, name+"-"+scheme+".png"), png, 0o644))
	}
}

// expectRefusals compares the status with what the clients see, 12 s after their load has begun.
func (c *onCall) expectRefusals() {
	c.Helper()
	after := func(d time.Duration) time.Duration {
		began := time.Now()
		return c.fleet.Await("the load has run", func() bool { return time.Since(began) > d })
	}
	after(4 * time.Second)
	before := c.seen.Refused()
	took := after(8 * time.Second)
	seen, shown := float64(c.seen.Refused()-before)/took.Seconds(), 0.0
	status, _ := c.nodes[0].Run("status")
	if m := regexp.MustCompile(`([\d.,]+)/(s|min) refused`).FindStringSubmatch(status); m != nil {
		shown, _ = strconv.ParseFloat(strings.ReplaceAll(m[1], ",", ""), 64)
		shown /= map[string]float64{"s": 1, "min": 60}[m[2]]
	}
	c.Logf("the clients see %.1f/s refused, and the status says %.1f/s", seen, shown)
	if math.Abs(shown-seen) > 0.1*seen {
		c.Error("they differ by more than a tenth")
	}
}

func TestTheFirstScreenSaysWhoIsRefusedWhereWhyAndWhatToDo(t *testing.T) {
	file := initFile(t, fleet.Origin(t, nil))
	c := &onCall{T: t, fleet: fleet.New(t, file), client: dashboardClient(t), page: newDashboardTab(t)}
	c.nodes = c.fleet.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "n1", "n2", "n3", "n4", "n5")
	c.fleet.AwaitShared(c.nodes...)
	n2, n3, n4 := c.nodes[1], c.nodes[2], c.nodes[3]
	c.send(10, "paid", "", c.nodes...)
	c.send(4, "free", "", n4)
	c.page.open(c.nodes[0])
	c.expect("calm", `Nothing is refused\.`, `the 5 nodes together admitted 14/s and refused 0/s`)

	c.reload(strings.Replace(file, "limit: 40/s", "limit: 40/sek", 1), n4)
	c.expect("reload", `The file is not in force at n4\.`, `last good configuration`, `40/sek`, `subak config check`)
	c.reload(file, n4)

	n3.Kill()
	c.expect("dead", `n3 is unreachable\. `, `4 of the 5 nodes`, `8/s of the 40/s of budget api is out of reach`, `subak forget n3`)
	c.fleet.AwaitReady(n3.Start(fleet.Options{Disk: true}))

	stop := c.send(34, "paid", secretKey, n2)
	c.expectRefusals()
	c.expect("key", `2\d/s refused \(\d\d %\): key \S+ of key limit per-key, at n2\.`, `is over its own limit`, `subak key set per-key`)
	stop()

	stop = c.send(97, "free", "", n4)
	c.expectRefusals()
	c.expect("flood", `7\d/s refused \(6\d %\): class free of budget api, at n4\.`, `More requests arrive than the limit allows`, `subak limit api`)
	for command, pattern := range map[string]string{"top": `n4 +class free`, "explain api free": `refuses \d+/s of this class, at n4`} {
		if out := c.nodes[0].MustRun(strings.Fields(command)...); !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("subak %s does not name n4:\n%s", command, out)
		}
	}
	stop()

	c.reload(strings.Replace(file, "limit: 40/s", "limit: 40/min", 1), n2)
	c.fleet.Await("the burst is spent", func() bool {
		status, _ := c.nodes[0].Run("status")
		return regexp.MustCompile(`refused \(9\d %\)`).MatchString(status) || t.Failed()
	})
	c.expect("typo", `refused \(9\d %\): .* after a recent change`, `limit 40/s -> 40/min`, `subak limit api 40/s`)
	if status, _ := c.nodes[0].Run("status"); strings.Contains(status, "reload it") {
		t.Errorf("the status advises to load the faulty file:\n%s", status)
	}
	c.nodes[0].MustRun("limit", "api", "40/s")
	c.expect("undone", `Nothing is refused\.`)
}
