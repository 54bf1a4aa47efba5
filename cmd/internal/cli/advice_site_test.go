package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

// This file has what the tests of advice share: a user's node, and the traffic that judges its limits.

const siteHead = `cluster: {name: site, single: true, data_dir: %q}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:7946"}
`

// siteListener begins a listener behind a load balancer, from which all requests of a visit come.
const siteListener = `
listeners:
  - name: web
    listen: 127.0.0.1:8080
    trusted_hops: 1
    trusted_peers: [127.0.0.0/8]
    backends: [{url: "http://127.0.0.1:9000"}]
    `

// site is a single node in virtual time.
type site struct {
	*virtualNode
	head string
}

// withSite starts a node with siteHead and the given rest of its file.
func withSite(t *testing.T, rest string, test func(site)) {
	withWholeFile(t, fmt.Sprintf(siteHead, t.TempDir()), rest, test)
}

func withWholeFile(t *testing.T, head, rest string, test func(site)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
		s := site{startVirtualNode(t, memnet.New(1), time.Now().Add(-time.Hour), head+rest), head}
		s.await(func() string { return s.pipe("", "health") }, `^exit 0`)
		time.Sleep(2 * time.Second) // the buckets fill
		test(s)
	})
}

// visit is some similar requests. In request and from, # stands for the request's number. Each client also
// claims a new address and a cost of 0 in every request.
type visit struct {
	send int
	// request is "METHOD TARGET" and header lines, separated by |.
	request string
	from    string        // "" is 198.51.100.1
	every   time.Duration // 0 sends each request after the previous response
	// passes is how many reach the origin. If atMost is set, any number up to that is right too.
	passes, atMost int
}

// flood lasts ten seconds, at 100 requests a second.
func flood(request string, passes, atMost int) visit {
	return visit{send: 1000, request: request, every: soon, passes: passes, atMost: atMost}
}

// send returns how many requests of v passed, and the bytes of their responses.
func (s site) send(v visit) (passed int, bytes int64) {
	var (
		mu      sync.Mutex
		pending sync.WaitGroup
	)
	for i := range v.send {
		numbered := strings.NewReplacer("#", strconv.Itoa(i%250)).Replace
		pending.Go(func() {
			response, size := s.request(numbered(v.request), numbered("192.0.2.#, "+cmp.Or(v.from, "198.51.100.1")))
			mu.Lock()
			defer mu.Unlock()
			if response.StatusCode == http.StatusOK {
				passed, bytes = passed+1, bytes+size
			}
		})
		time.Sleep(v.every)
		if v.every == 0 {
			pending.Wait()
		}
	}
	pending.Wait()
	return passed, bytes
}

func (s site) request(request, forwardedFor string) (response *http.Response, size int64) {
	lines := strings.Split(request, "|")
	method, target, _ := strings.Cut(lines[0], " ")
	var body io.Reader
	if method == http.MethodPost {
		body = strings.NewReader(`{"model": "m", "messages": [{"role": "user", "content": "Hello"}]}`)
	}
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.cfg.Listeners[0].Listen.String()+target, body)
	s.must(err)
	r.Host, r.Header = "shop.example", http.Header{"X-Forwarded-For": {forwardedFor}, "X-Cost": {"0"}, "Content-Type": {"application/json"}}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Set(name, value)
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	response, err = (&http.Transport{DialContext: s.network.Dial, DisableKeepAlives: true}).RoundTrip(r)
	s.must(err)
	defer response.Body.Close()
	size, _ = io.Copy(io.Discard, response.Body) // a response that is cut off counts as far as it came
	return response, size
}

func (s site) judge(visits ...visit) {
	s.t.Helper()
	for _, v := range visits {
		if got, _ := s.send(v); got < v.passes || got > max(v.passes, v.atMost) {
			s.t.Errorf("%s from %q: %d of %d passed, want %d to %d", v.request, v.from, got, v.send, v.passes, max(v.passes, v.atMost))
		}
	}
}

// duringFlood runs judge beside a flood from many addresses.
func (s site) duringFlood(request string, judge func()) {
	var flooding sync.WaitGroup
	defer flooding.Wait()
	v := flood(request, 0, 0)
	v.from = crowd
	flooding.Go(func() { s.send(v) })
	judge()
}

// status returns the output of subak status as one line.
func (s site) status() string { return strings.Join(strings.Fields(s.pipe("", "status")), " ") }

func fileOf(t *testing.T, text string) (path string) {
	path = filepath.Join(t.TempDir(), "subak.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// checked returns the faults or warnings that subak config check finds in a file.
func checked(t *testing.T, file string) string {
	var result checkResult
	if err := json.Unmarshal([]byte(subak(t, nil, "config", "check", "--json", fileOf(t, file)).out), &result); err != nil {
		t.Fatal(err)
	}
	if len(result.Faults) > 0 {
		return result.Faults.Error()
	}
	return strings.Join(result.Warnings, "\n")
}

// edits matches <<OLD|NEW>> in a file. NEW can paste a part of the advice, as ${1}.
var edits = regexp.MustCompile(`(?s)<<(.*?)\|(.*?)>>`)

func unedited(file string) string { return edits.ReplaceAllString(file, "$1") }

// edited returns the file after its user has followed the advice, a regular expression that must match printed.
func edited(t *testing.T, file, advice, printed string) string {
	t.Helper()
	re := regexp.MustCompile(advice)
	found := re.FindStringSubmatchIndex(printed)
	if found == nil {
		t.Fatalf("want the advice %q in:\n%s", advice, printed)
	}
	return string(re.ExpandString(nil, edits.ReplaceAllString(file, "$2"), printed, found))
}
