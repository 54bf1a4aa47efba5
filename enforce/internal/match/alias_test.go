package match

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestARuleCoversTheSpellingsThatSomeRouterAcceptsAndNoOthers(t *testing.T) {
	for _, c := range []struct{ pattern, aliases, others string }{
		{
			"/login",
			"/LOGIN /login/ /Login/ /login. /login./ /login.. /login%20 /%20login /login%C2%A0 /log%C4%B1n /login;a=1 /login%3Ba /login::$DATA /(S(id))/login " +
				"//host/login /login.json /login.a.b /login/.json /login/index.php /login/Default.aspx /index.php/login /a.cgi/login",
			"/ /logins /host/login /log%20in /login/a /login/a.php /login/index.txt /login.d/a /a.txt/login /(S)/login /S(id))/login /login$",
		},
		{"/login.php", "/login.php/a.css /login.php.json", "/login /login.phpx"},
		{"/a/b", "/a./b /a%20/b /a.%20./b", "/a.x/b"},
		{"/b/", "/b /B /b.json", "/b/c"},
		{"/c/*", "/index.php/c/d", "/index.php/d"},
		{"/", "/index.html /./", "/index /a.html"},
		{"/API/*", "/api /api/x /api.json /Api/X.json", "/apis"},
		{"/api/*/", "/api/x/ /API/x/ /ap%C4%B1/x/", "/api/x /apis/x/"},
		{"/a;v=1", "/A;V=1 /a;v=1/ /A;V=1/", "/a /a;v=2"},
		{"/a/*.", "/A/b.", "/a/b /a"},
		{"/a//b", "/a/b", "/a"},
	} {
		rule := Compile(Pattern{Path: c.pattern})
		for want, paths := range map[bool]string{true: c.aliases, false: c.others} {
			for path := range strings.FieldsSeq(paths) {
				if f := read("GET " + path); f.Problem != "" || rule.Covers(f) != want || rule.Selects(f) != want {
					t.Errorf("%s, %s: got covered %t, selected %t, problem %q", c.pattern, path, rule.Covers(f), rule.Selects(f), f.Problem)
				}
			}
		}
	}
}

// A key limit by path must not count each spelling separately.
func TestAllSpellingsOfAPathHaveOneFoldedForm(t *testing.T) {
	for want, paths := range map[string]string{"/a/b": "/a/b /A/B/ //a/./b /a%2Fb /a%5cb /%61;x%2Fy/b /c/../a/b.", "/": "/ // /a/.."} {
		for path := range strings.FieldsSeq(paths) {
			if got := read("GET " + path).FoldedPath(); got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
	}
}

// Express and Rails route by the escaped path, which matters only for escapes that no library makes.
func TestOnlyANeedlessEscapeIsAlsoReadLiterally(t *testing.T) {
	const needless = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"
	for c := ' '; c <= 0xff; c++ {
		if c == 0x7f || c == '/' || c == '\\' {
			continue
		}
		f := read(fmt.Sprintf("GET /x%%%02x", c))
		if f.text != string([]byte{'/', 'x', byte(c)}) || (len(f.otherReadings) > 0) != strings.ContainsRune(needless, c) {
			t.Errorf("%q: got %q and %q", c, f.text, f.otherReadings)
		}
	}
}

func TestAnEscapeHasExactlyTwoHexadecimalDigits(t *testing.T) {
	for c := byte('!'); c < 0x7f; c++ {
		for _, escape := range []string{"%4" + string(c), "%" + string(c) + "1"} {
			want, err := url.PathUnescape(escape)
			if got, ok := unescape(escape, false); ok != (err == nil) || ok && got != want || !ok && got != escape {
				t.Errorf("the value %s: got %q, %t", escape, got, ok)
			}
			var a Address
			if problem := a.setPath("/" + escape); strings.Contains(problem, "malformed") != (err != nil) {
				t.Errorf("the path %s: got the problem %q", escape, problem)
			}
		}
	}
}

func TestALongPathIsRefusedOnlyIfItHasManyReadings(t *testing.T) {
	long := "GET /" + strings.Repeat("a", 8000)
	for end, valid := range map[string]bool{
		"/%61%2F%5C;x/a/../b": false,
		// Each of these lacks one ambiguity, and has a character that only resembles it.
		"/%61%2F%5C%3Bx/a/../b%20": true, "/%61/%5C;x/a/../b": true, "/%61%2F%5C;x/a/./b.c": true, "/a%20%2F%5C;x/a/../b": true,
	} {
		if problem := read(long + end).Problem; (problem == "") != valid {
			t.Errorf("%s: got the problem %q", end, problem)
		}
	}
}

func TestARewrittenPathKeepsNoReadingOfTheOldOne(t *testing.T) {
	rule, f := Compile(Pattern{Path: "/a/b"}), read("GET /a%2Fb")
	f.Rewrite("/c")
	if rule.Covers(f) || f.Path != "/c" {
		t.Errorf("got %+v", f.Address)
	}
}

func TestNetURLKeepsAPathWhoseInvalidBytesAreEscaped(t *testing.T) {
	for c := range 256 {
		if c == '%' {
			continue
		}
		raw := "/%2f" + string([]byte{byte(c)})
		decoded, _ := url.PathUnescape(raw)
		keeps := func(path string) bool { return (&url.URL{Path: decoded, RawPath: path}).EscapedPath() == path }
		if got := EscapeInvalid(raw); !keeps(got) || keeps(raw) && got != raw {
			t.Errorf("%q: got %q", raw, got)
		}
	}
}
