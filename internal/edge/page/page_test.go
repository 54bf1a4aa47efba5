package page

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/edge/clearance"
)

func render(s *Set, p Page) (http.Header, string) {
	w := httptest.NewRecorder()
	s.Write(w, http.StatusTooManyRequests, &p)
	return w.Header(), w.Body.String()
}

func TestOnlyABrowsersNavigationIsOne(t *testing.T) {
	const html = "text/html,application/xhtml+xml,*/*;q=0.8"
	for name, c := range map[string]struct {
		header http.Header
		want   bool
	}{
		"over HTTPS":     {http.Header{"Accept": {html}, "Sec-Fetch-Mode": {"navigate"}}, true},
		"without TLS":    {http.Header{"Accept": {html}}, true},
		"in a web view":  {http.Header{"Accept": {html}, "X-Requested-With": {"com.example.app"}}, true},
		"fetch of HTML":  {http.Header{"Accept": {html}, "Sec-Fetch-Mode": {"cors"}}, false},
		"jQuery":         {http.Header{"Accept": {"text/html, */*; q=0.01"}, "X-Requested-With": {"XMLHttpRequest"}}, false},
		"image":          {http.Header{"Accept": {"image/avif,*/*"}}, false},
		"Java's default": {http.Header{"Accept": {"text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2"}}, false},
		"first slice":    {http.Header{"Accept": {html}, "Range": {"bytes=0-1048575"}}, true},
		"later slice":    {http.Header{"Sec-Fetch-Mode": {"navigate"}, "Range": {"bytes=1048576-2097151"}}, false},
		"no headers":     {http.Header{}, false},
	} {
		if got := IsNavigation(c.header); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyAGetWithAShortWaitReloads(t *testing.T) {
	for _, own := range []string{"", "<h1>Ours</h1>"} {
		for _, c := range []struct {
			method  string
			wait    int64
			reloads bool
		}{{"GET", 1, true}, {"GET", 600, true}, {"GET", 601, false}, {"GET", 0, false}, {"POST", 1, false}} {
			h, body := render(New(own), Refusal(c.method, c.wait))
			if strings.Contains(body, "<script") != c.reloads || !strings.HasPrefix(body, own) || (h.Get("Retry-After") == "") != (c.wait == 0) {
				t.Errorf("%+v: got %v and %s", c, h, body)
			}
		}
	}
}

func TestAPageSaysWhenToReturnAndWhoseLimitItIs(t *testing.T) {
	const you, busy, spent = "You have reached your limit", "This site is very busy", "This site has reached its limit"
	for _, c := range []struct {
		method      string
		wait        int64
		visitor     bool
		title, text string
	}{
		{"GET", 1, false, busy, "try again in a second."},
		{"GET", 119, true, you, "try again in 119 seconds."},
		{"GET", 121, false, busy, "try again in 3 minutes."},
		{"GET", 3600, true, you, "try again in 60 minutes."},
		{"GET", 7201, false, spent, "try again in 3 hours."},
		{"GET", 30 * 86400, false, spent, "try again in 30 days."},
		{"POST", 3599, true, you, "send it again in 60 minutes."},
		{"POST", 86400, false, spent, "send it again in 24 hours."},
		{"GET", 0, true, "This request is not allowed", "will not help"},
		{"POST", 0, false, "This request is not allowed", "will not help"},
	} {
		p := Refusal(c.method, c.wait)
		p.Visitor = c.visitor
		if _, body := render(New(""), p); !strings.Contains(body, "<h1>"+c.title+"</h1>") || !strings.Contains(body, c.text) {
			t.Errorf("%+v: got %s", c, body)
		}
		if _, body := render(New("<h1>WAIT</h1>"), p); !strings.HasPrefix(body, "<h1>WAIT</h1>") {
			t.Errorf("%+v: got %s for the operator's page", c, body)
		}
	}
}

func TestThePolicyAllowsOnlyThePagesOwnCode(t *testing.T) {
	inline := regexp.MustCompile(`(?s)<(style|script)[^>]*>(.*?)</(?:style|script)>`)
	for i := range 2 * kinds {
		kind := i / 2
		h, body := render(New(""), Page{Kind: kind, Visitor: i%2 == 1, Seconds: 3600, TTL: 3600, Seal: clearance.Seal{1}})
		want := "default-src 'none'; base-uri 'none'; form-action 'none'; img-src data:"
		for _, m := range inline.FindAllStringSubmatch(body, -1) {
			want += "; " + m[1] + "-src " + hashSource(m[2])
		}
		if got := h.Get("Content-Security-Policy"); got != want || h.Get("Cache-Control") != "no-store" {
			t.Errorf("%v: got %v, want the policy %s", kind, h, want)
		}
		if strings.Contains(body, "//") || len(body) > BuiltInBytesMax {
			t.Errorf("%v has a URL or a comment, or has grown to %d bytes:\n%s", kind, len(body), body)
		}
	}
}

func TestCompactingKeepsTheStrings(t *testing.T) {
	quoted, comment := regexp.MustCompile(`"[^"\n]*"`), regexp.MustCompile(`//.*`)
	all, _ := files.ReadDir(".")
	for _, file := range all {
		content, _ := files.ReadFile(file.Name())
		source := string(content)
		for _, text := range quoted.FindAllString(comment.ReplaceAllString(source, ""), -1) {
			if !strings.Contains(compact(source), text) {
				t.Errorf("%s was changed", text)
			}
		}
	}
}

// A token can come from a client, so nothing but its canonical form may reach the page.
func FuzzParse(f *testing.F) {
	for _, p := range []Page{
		{Kind: Challenge, Seconds: 3600, Puzzle: clearance.Token{1, 15, 3}}, {Kind: Retry, Seconds: 5}, {Kind: Later, Visitor: true}, {Kind: Never}, {Kind: Form, Seconds: 1},
		{Kind: Resend, Seconds: 2, TTL: 60, Puzzle: clearance.Token{1, 15, 3}, Seal: clearance.Seal{7}, Labels: 2},
	} {
		token := string(p.AppendToken(nil))
		if got, ok := Parse(token); !ok || got != p {
			f.Errorf("%s: got %+v, want %+v", token, got, p)
		}
		f.Add(token)
	}
	f.Add(`retry.1"><script>`)
	f.Add(`challenge."><b>.1`)
	f.Add("other.1")
	safe := regexp.MustCompile(`^[a-z0-9.]+$`)
	f.Fuzz(func(t *testing.T, token string) {
		if p, ok := Parse(token); ok && !(safe.MatchString(token) && safe.Match(p.AppendToken(nil))) {
			t.Errorf("accepted as %+v", p)
		}
	})
}
