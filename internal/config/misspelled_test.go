package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/checkrequest"
	"github.com/subak-io/subak/internal/base/glob"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/dryrun"
)

const singleNode = `cluster: {name: c, single: true, data_dir: d}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:7946"}
`

// fileWith returns a file in which the matches have the given use, and that has no other cause for a warning.
func fileWith(use config.MatchUse, matches []string) string {
	list, limit, rules := "["+strings.Join(matches, ", ")+"]", "", ""
	switch use {
	case config.InRule, config.InExemption:
		for _, m := range matches {
			rules += fmt.Sprintf("{match: %s, %s}, ", m, map[bool]string{true: "allow: true", false: "budget: b"}[use == config.InExemption])
		}
	case config.InLimit:
		limit = ", match: " + list
	case config.InException:
		limit = ", match: {except: " + list + "}"
	case config.InClass:
		limit = ", classes: [{name: chosen, reserve: 50%, match: " + list + "}, {name: rest, reserve: 50%}]"
	}
	return singleNode + "budgets: [{name: b, limit: 100/s}]\n" +
		"key_limits: [{name: l, per: {host: true}, limit: 5/s" + limit + "}, {name: z, per: {client: true}, limit: 50/s}]\n" +
		"listeners: [{name: web, listen: '127.0.0.1:80', trusted_hops: 1, trusted_peers: [203.0.113.0/24], backends: [{url: 'http://b'}], budget: b, rules: [" + rules + "]}]\n"
}

// messages returns the errors of a file, or else its warnings.
func messages(file string) (*config.Config, string) {
	cfg, err := config.Parse("subak.yaml", []byte(file))
	if err != nil {
		return nil, err.Error()
	}
	return cfg, strings.Join(cfg.Warnings(), "\n")
}

// explain takes "[METHOD] URL", followed by a line for each header, and last by a JSON body.
func explain(t *testing.T, cfg *config.Config, request string) dryrun.Result {
	t.Helper()
	request, body, _ := strings.Cut(request, "\n\n")
	lines := strings.Split(request, "\n")
	r, err := checkrequest.Parse(lines[0], lines[1:], body, "")
	if err != nil {
		t.Fatal(err)
	}
	checker, err := checkrequest.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	results, err := checker.Explain(r)
	if err != nil || results[0].Status != 0 {
		t.Fatalf("%s: %+v, %v", request, results, err)
	}
	return results[0]
}

// selects reports whether the matches of fileWith have their full effect on a request.
func selects(t *testing.T, cfg *config.Config, use config.MatchUse, request string) bool {
	t.Helper()
	result := explain(t, cfg, request)
	switch use {
	case config.InRule:
		return slices.ContainsFunc(result.Rules, func(r dryrun.Rule) bool { return r.Applies })
	case config.InExemption:
		return result.Exempt != ""
	case config.InLimit:
		return result.KeyLimits[0].Applies
	case config.InException:
		return !result.KeyLimits[0].Applies
	default:
		return result.KeyLimits[0].Class == "chosen"
	}
}

// wish is a match as a user of another program writes it.
type wish struct {
	match string
	// meant has requests that the user wants it to select, for each fix in the order of the message.
	meant [][]string
	other string // a request that no fix may select
}

func means(requests ...string) [][]string { return [][]string{requests} }

func wishes() []wish {
	const crawler = "/\nUser-Agent: Mozilla/5.0 (compatible; Googlebot/2.1)"
	path := func(text string, meant ...string) wish {
		return wish{fmt.Sprintf("{path: %q}", text), means(meant...), "other.test/other/page.txt"}
	}
	host := func(text string, meant ...string) wish {
		return wish{fmt.Sprintf("{host: %q}", text), means(meant...), "other.test/x"}
	}
	method := func(text string, meant ...string) wish {
		return wish{fmt.Sprintf("{method: [%q]}", text), means(meant...), "GET /x"}
	}
	header := func(name, text string, meant ...string) wish {
		return wish{fmt.Sprintf("{header: {%q: %q}}", name, text), means(meant...), "/x\nUser-Agent: Firefox\nX-Plan: 0"}
	}
	return []wish{
		// nginx, HAProxy, Caddy and Kong
		{"{path: /api/}", [][]string{{"/api/", "/api/items/7"}, {"/api/", "/api"}}, "/apis"},
		{"{path: /api/, method: [POST]}", [][]string{{"POST /api/items"}, {"POST /api/"}}, "GET /api/items"},
		path("^~ /static/", "/static/a.css"), path("= /login", "/login"), path("= /login/", "/login/"), path("= /", "/", "POST /"),
		path("location /api", "/api", "/api/x"), path("location ^~ /img/ {", "/img/a.png"), path("location = /x", "/x"),
		path(`~ \.php$`, "/index.php", "/a/b.php"), path(`~* \.(jpg|jpeg|png)$`, "/a.jpg", "/b/c.jpeg", "/d.png"), path("~ ^/api/", "/api/x"),
		path(`~ /wp-(admin|login)`, "/wp-admin/x", "/blog/wp-login.php"), path(`~/users/\d+`, "/users/7"),
		path("path_beg /api /v2", "/api/x", "/v2/y"), path("path_end .php .asp", "/a.php", "/b.asp"), path(`path_reg ^/v[12]/`, "/v1/a", "/v2/b"),
		path("path /a/* /b", "/a/x", "/b"), path("path_beg -i /api", "/api/x"),
		// regular expressions
		path("/api/.*", "/api/x/y"), path("^/api/.*$", "/api/x"), path("^/api", "/api", "/api/x"), path("^/login/?$", "/login", "/login/"),
		path("/login$", "/login"), path("/(login|signup)", "/login", "/signup"), path("/login|/signup", "/login", "/signup"),
		path(`/users/[0-9]+/posts`, "/users/12/posts"), path(`/users/[^/]+/keys`, "/users/a/keys"), path(`/api(/.*)?`, "/api", "/api/x"),
		path(`^users/(?P<id>\d+)/$`, "/users/7/"), path(`/^\/api\//`, "/api/x"), path(`(?i)^/admin`, "/admin/x"), path("/api/.+", "/api/x"),
		path("^/api/*", "/api/x"), path("*.(css|js)", "/a.css", "/b/c.js"), path(`/y/\d{4}`, "/y/2026"), path("/items?", "/item", "/items"),
		// routers
		path("/users/<int:id>", "/users/7"), path("users/<int:id>/", "/users/7/"), path("/a/<x>/<y>/c", "/a/1/2/c"), path("/files/<path:name>", "/files/a/b"),
		path("/users/:id", "/users/7"), path("/users/:id/posts/:post", "/users/7/posts/8"), path(`/users/:id(\d+)`, "/users/7"), path("/users/:id?", "/users/7"),
		path("/f/:from-:to", "/f/a-b"), path("/users{/:id}", "/users/7"), path("/files/*splat", "/files/a/b"), path("/users/:id(.:format)", "/users/7.json"),
		path("/users/{id}", "/users/7"), path("/users/{id:[0-9]{1,9}}/x", "/users/7/x"), path("/files/{path...}", "/files/a/b"), path("/posts/{$}", "/posts/"),
		path("/blog/[slug]", "/blog/a"), path("/shop/[...slug]", "/shop/a/b"), path("/users/${id}", "/users/7"),
		// globs
		path("/api/**", "/api/a/b"), path("/a/**/c", "/a/c", "/a/b/b/c"), path("**/*.js", "/a.js", "/a/b.js"), path("*.{css,js}", "/a.css", "/a.js"),
		path("/file?.png", "/file1.png"), path(".php", "/a.php"), path("login", "/login"), path("api/*", "/api/x"), path("api/", "/api/x"), path(" /login", "/login"),
		path("/a, /b", "/a", "/b"), path("/a,/b", "/a", "/b"), path("/caf%C3%A9", "/caf%C3%A9"), path("/a%20b", "/a%20b"),
		// Traefik
		path("PathPrefix(`/api`)", "/api", "/api/x"), path("Path(`/login`)", "/login"), path("PathRegexp(`\\.php$`)", "/a.php"), path("PathPrefix(/api)", "/api/x"),
		path("Host(`a.example`) && (Path(`/a`) || PathPrefix(`/b/`))", "a.example/a", "a.example/b/c"), path("Path(`/a`, `/u/{id:[0-9]+}`)", "/a", "/u/7"),
		path("Method(`POST`) && Header(`X-Plan`, `pro`) && Query(`a`, `1`)", "POST /?a=1\nX-Plan: pro"), path("ClientIP(`203.0.113.1`) && Path(`/a`)", "/a"),
		// whole requests
		{`{path: "POST /login"}`, means("POST /login"), "GET /login"},
		path("POST /api/", "POST /api/x"), path("GET|POST /users/:id", "/users/7", "POST /users/7"), path("post:/login", "POST /login"), path("*:/api/*", "PUT /api/x"),
		path("POST /login HTTP/1.1", "POST /login"), path("GET a.example/x/{id}", "a.example/x/7"), path("POST https://a.example/login", "POST a.example/login"),
		{`{path: "https://a.example/login"}`, means("a.example/login"), "b.example/login"},
		path("https://a.example", "a.example/x"), path("http://a.example:8080/api/", "a.example/api/x"), path("a.example/api/*", "a.example/api/x"), path("*.a.example/*", "w.a.example/x"),
		{`{path: "/search?q=*"}`, means("/search?q=a"), "/search"},
		path("/w/index.php?action=edit&title", "/w/index.php?title=A&action=edit"), path("/search?*", "/search?q=1"),
		{`{path: "POST /login", method: [POST], host: "a.example b.example"}`, means("POST a.example/login", "POST b.example/login"), "a.example/login"},
		// hosts
		host(".a.example", "a.example", "w.a.example"), host("https://a.example/", "a.example/x"), host("a.example:8443", "a.example:8443/x"), host("a.example/api/", "a.example/api/x"),
		host("a.example www.a.example", "a.example", "www.a.example"), host("a.example,b.example", "a.example", "b.example"), host("server_name a.example;", "a.example"),
		host(`~^(www\.)?a\.example$`, "a.example", "www.a.example"), host(`.*\.a\.example`, "w.a.example"), host(`~^(?<user>.+)\.a\.example$`, "u.a.example"),
		host("{tenant}.a.example", "t.a.example"), host(":tenant.a.example", "t.a.example"), host("**.a.example", "x.y.a.example"), host("a.example..", "a.example"),
		host("Host(`a.example`) || Host(`b.example`)", "a.example", "b.example"), host("HostRegexp(`^.+\\.a\\.example$`)", "w.a.example"),
		{"{host: _, path: /a}", means("any.test/a"), "any.test/b"},
		header("Host", "a.example:80", "a.example/x"),
		// methods
		method("POST|PUT", "POST /x", "PUT /x"), method("POST, PUT", "POST /x", "PUT /x"), method("^(POST|PUT)$", "POST /x", "PUT /x"), method("UNSAFE", "POST /x", "DELETE /x"),
		method("!GET", "POST /x", "PATCH /x"), method("PSOT", "POST /x"), method("POST /login", "POST /login"), method("Method(`POST`)", "POST /x"),
		{`{method: ["*"], path: /a}`, means("/a", "PUT /a"), "/b"},
		{"{method: [ANY]}", means("/a", "PUT /b"), ""},
		// values
		header("User-Agent", "~*(Googlebot|bingbot)", crawler), header("User-Agent", "~*googlebot", crawler), header("User-Agent", "Googlebot", crawler),
		header("User-Agent", ".*Googlebot.*", crawler), header("User-Agent", "*Googlebot*|*bingbot*", crawler), header("User-Agent", "bot|crawler", crawler),
		header("User-Agent", "[Bb]ot", crawler), header("User-Agent", "/googlebot/i", crawler), header("User-Agent", "^curl", "/\nUser-Agent: curl/8.1"),
		header("X-Plan", "free|trial", "/\nX-Plan: free", "/\nX-Plan: trial"), header("X-Plan", "^(free|trial)$", "/\nX-Plan: trial"), header("X-Key", ".+", "/\nX-Key: 1"),
		header("Authorization", "Bearer", "/\nAuthorization: Bearer t"), header("Authorization", "Bearer <token>", "/\nAuthorization: Bearer t"),
		header("Authorization", "Bearer .*", "/\nAuthorization: Bearer t"), header("Content-Type", "application/json", "/\nContent-Type: application/json; charset=utf-8"),
		header("$http_x_api_key", "*", "/\nX-Api-Key: k"), header("HTTP_X_PLAN", "pro", "/\nX-Plan: pro"), header("X-Forwarded-For", "10.0.0.0/8", "/\nX-Forwarded-For: 10.1.2.3"),
		{`{header: {Authorization: ""}}`, [][]string{{"/"}, {"/\nAuthorization: x"}}, ""},
		{`{header: {X-Plan: "a|b", X-Zone: eu}}`, means("/\nX-Plan: b\nX-Zone: eu"), "/\nX-Plan: b"},
		{`{without_header: [$http_authorization]}`, means("/"), "/\nAuthorization: x"},
		{`{query: {action: "edit|submit"}}`, means("/?action=edit", "/?action=submit"), "/?action=view"},
		{`{query: {$arg_id: '^\d+$'}}`, means("/?id=7"), "/?x=7"},
		{`{cookie: {session: ".*"}}`, means("/\nCookie: session=1"), "/\nCookie: a=1"},
		{`{cookie: {$cookie_sid: "{id}"}}`, means("/\nCookie: sid=1"), "/\nCookie: a=1"},
	}
}

// followFixes checks that the file with the matches prints a fix, and returns the files' matches after each
// meaning of it. Like a user, it then follows the first fix of every further message.
func followFixes(t *testing.T, use config.MatchUse, match string) (meanings [][]string) {
	t.Helper()
	printed, meanings, err := config.FollowFix(match, use)
	if _, said := messages(fileWith(use, []string{match})); err != nil || meanings == nil || !strings.Contains(said, printed) {
		t.Fatalf("want the fix %q (%v) in:\n%s", printed, err, said)
	}
	for i, matches := range meanings {
		meanings[i] = nil
		for _, m := range matches {
			bare := strings.Replace(m, "/}", "}", 1)
			if _, again, _ := config.FollowFix(m, use); again != nil && (bare == m || !slices.Contains(matches, bare)) {
				meanings[i] = append(meanings[i], followFixes(t, use, m)[0]...)
			} else {
				meanings[i] = append(meanings[i], m)
			}
		}
	}
	return meanings
}

func (w wish) test(t *testing.T, use config.MatchUse) {
	meanings := followFixes(t, use, w.match)
	if len(meanings) != len(w.meant) {
		t.Fatalf("got the fixes %q, want %d", meanings, len(w.meant))
	}
	for i, matches := range meanings {
		cfg, said := messages(fileWith(use, matches))
		// An exemption by a cookie or a parameter has a warning of its own, however it is spelled.
		if cfg == nil || said != "" && !strings.Contains(said, "lets any client exempt itself") {
			t.Fatalf("%q: %s", matches, said)
		}
		for _, request := range w.meant[i] {
			if !selects(t, cfg, use, request) {
				t.Errorf("%q does not select %q", matches, request)
			}
		}
		if w.other != "" && selects(t, cfg, use, w.other) {
			t.Errorf("%q selects %q", matches, w.other)
		}
	}
}

func TestEachFixForAnotherProgramsSpellingSelectsWhatWasMeant(t *testing.T) {
	names := []string{config.InRule: "rule", config.InExemption: "exemption", config.InLimit: "limit", config.InException: "exception", config.InClass: "class"}
	for i, w := range wishes() {
		for k := range tier.Pick(1, len(names), len(names)) {
			use := config.MatchUse((i + k) % len(names))
			t.Run(names[use]+" "+w.match, func(t *testing.T) { w.test(t, use) })
		}
	}
	for _, use := range []config.MatchUse{config.InRule, config.InLimit, config.InClass} {
		wish{"{path: /}", [][]string{{"/", "/a/b"}, {"/"}}, ""}.test(t, use)
	}
	model := func(name string) string { return "/v1/chat/completions\n\n{\"model\": \"" + name + "\"}" }
	for text, meant := range map[string][]string{
		"^gpt-4": {model("gpt-4o")}, "claude-.*": {model("claude-3")}, "gpt-4o|o3": {model("gpt-4o"), model("o3")}, "gpt-4o, o3": {model("gpt-4o"), model("o3")},
	} {
		wish{fmt.Sprintf("{model: %q}", text), means(meant...), model("gemini")}.test(t, config.InRule)
	}
}

func TestWhatNoPatternCanSayGetsAdvice(t *testing.T) {
	for match, want := range map[string]string{
		`{path: "!/static/*"}`:               "into a key limit's except",
		`{path: "^/(?!health)"}`:             "into a key limit's except",
		"{path: '!PathPrefix(`/a`)'}":        "into a key limit's except",
		`{header: {X-Plan: "!pro"}}`:         "into a key limit's except",
		`{path: "/#/login"}`:                 "the requests that the page makes",
		`{path: "/(a|b"}`:                    "only * stands for other text",
		`{path: "/(a|b|c)(d|e|f)(g|h|i)"}`:   "only * stands for other text",
		"{path: 'Path(`/a`) && Path(`/b`)'}": "each condition once",
		"{path: 'Path(`/a`) Host'}":          "write fields such as",
		`{host: "[::1]"}`:                    "write the name only",
		`{host: "a!b"}`:                      "write a name without a port",
	} {
		_, meanings, _ := config.FollowFix(match, config.InLimit)
		if _, said := messages(fileWith(config.InLimit, []string{match})); meanings != nil || !strings.Contains(said, want) {
			t.Errorf("%s: got %q, want %q", match, said, want)
		}
	}
}

func TestPatternsThatMeanWhatTheySayGetNoWarning(t *testing.T) {
	for _, match := range []string{
		"{path: '*'}", "{path: '/*'}", "{path: /api*}", "{path: '*/.*'}", "{path: '*.php/*'}", "{path: /login.*}", "{path: /.well-known/*}", "{path: /.env}",
		"{path: '/v1/models/*:generateContent'}", "{path: '/odata/$batch'}", "{path: '/wiki/Go_(game)'}", "{path: /~alice/*}", "{path: '/@*'}", "{path: '/a b'}",
		"{path: /café}", "{path: /a%2Fb}", "{path: '/a,b'}", "{path: '/c++/*'}", "{path: /pkg.Service/*}", "{path: '/*/edit'}", "{path: '/*.min.js'}", "{path: /index.php/login}",
		"{path: /, method: [GET]}", "{path: /, query: {s: '*'}}",
		"{host: '*'}", "{host: 'api.*'}", "{host: Bücher.example.}", "{host: localhost}", "{host: 192.0.2.1}", "{host: _dmarc.example}", "{header: {Host: '[::1]'}}",
		"{method: [get, PURGE, PROPFIND, M-SEARCH, LINK, QUERY, TRACE, COPY, MOVE, LOCK, REPORT, CONNECT]}",
		"{header: {X-Version: '1.*'}}", "{header: {X-User: 'auth0|*'}}", "{header: {User-Agent: 'Mozilla/5.0 (X11; *'}}", "{header: {User-Agent: 'kube-probe/*'}}",
		"{header: {Accept: '*/*'}}", "{header: {Accept-Encoding: 'gzip, br'}}", "{header: {X-Real-IP: 10.*}}", "{header: {Referer: 'https://a.example/*'}}",
		"{query: {'filter[a]': '[]'}}", "{query: {q: 'a+b'}}", "{cookie: {prefs: '{\"a\":*'}}",
	} {
		if _, said := messages(fileWith(config.InLimit, []string{match})); said != "" {
			t.Errorf("%s: %s", match, said)
		}
	}
	for _, match := range []string{"{model: gpt-4.*}", "{model: 'openai/gpt-4o'}", "{model: 'llama3:8b'}", "{model: 'claude-sonnet-4[1m]'}", "{model: 'claude@2024*'}"} {
		if _, said := messages(fileWith(config.InRule, []string{match})); said != "" {
			t.Errorf("%s: %s", match, said)
		}
	}
	if _, said := messages(fileWith(config.InExemption, []string{"{path: /}"})); said != "" {
		t.Errorf("a health check of the home page: %s", said)
	}
}

func TestAPatternWithAWarningStillMatchesLetterByLetter(t *testing.T) {
	for _, c := range []struct{ path, literal, meant string }{
		{"/api/", "/api/", "/api/x"}, {"/api/.*", "/api/.x", "/api/x"}, {"/a,/b", "/a,/b", "/a"},
	} {
		cfg, said := messages(fileWith(config.InRule, []string{fmt.Sprintf("{path: %q}", c.path)}))
		if cfg == nil || said == "" || !selects(t, cfg, config.InRule, c.literal) || selects(t, cfg, config.InRule, c.meant) {
			t.Errorf("%s: %s", c.path, said)
		}
	}
}

func TestASecretFromAVariableIsNotTakenForAnExpression(t *testing.T) {
	file := filepath.Join(t.TempDir(), "subak.yaml")
	if err := os.WriteFile(file, []byte(fileWith(config.InException, []string{"{header: {X-Secret: '${env:SECRET}'}}"})), 0o600); err != nil {
		t.Fatal(err)
	}
	if cfg, err := config.Load([]string{file}, []string{"SECRET=^s3cret|0ther$"}, nil); err != nil || len(cfg.Warnings()) > 0 {
		t.Errorf("got %q, %v", cfg.Warnings(), err)
	}
}

func TestEachFixForADescriptorSelectsWhatWasMeant(t *testing.T) {
	for _, c := range []struct{ key, pattern, meant string }{
		{"path", "/api/", "/api/x"}, {"path", "/users/{id}", "/users/7"}, {":path", "^/api/.*", "/api/x?a=1"}, {"plan", "free|trial", "trial"}, {"user", `^\d+$`, "7"},
	} {
		entry := fmt.Sprintf("{%q: %q}", c.key, c.pattern)
		limit := func(matches []string) string {
			return singleNode + "budgets: [{name: b, limit: 100/s}]\nenvoy: [{name: e, listen: '127.0.0.1:81', default: {budget: b}, domains: [{name: d, budget: b, rules: [RULES]}]}]\n" +
				"key_limits: [{name: l, per: {client: true}, limit: 5/s, match: [" + strings.Join(matches, ", ") + "]}]\n"
		}
		printed, meanings, err := config.FollowFix("{descriptor: "+entry+"}", config.InLimit)
		if _, said := messages(strings.Replace(limit([]string{"{descriptor: " + entry + "}"}), "RULES", "", 1)); err != nil || meanings == nil || !strings.Contains(said, printed) {
			t.Fatalf("%s: want the fix %q (%v) in %q", entry, printed, err, said)
		}
		// The rule of an Envoy domain has the same entries, without the field around them.
		_, saidOfRule := messages(strings.Replace(limit([]string{"{}"}), "RULES", "{match: "+entry+"}", 1))
		var rules []string
		for _, m := range meanings[0] {
			entries := strings.TrimSuffix(strings.TrimPrefix(m, "{descriptor: "), "}")
			rules = append(rules, "{match: "+entries+"}")
			if !strings.Contains(saidOfRule, strings.Trim(entries, "{}")) || strings.Contains(saidOfRule, "descriptor:") {
				t.Errorf("%s: want %s in %q", entry, entries, saidOfRule)
			}
		}
		cfg, said := messages(strings.Replace(limit(meanings[0]), "RULES", strings.Join(rules, ", "), 1))
		if said != "" {
			t.Fatalf("%s: after the fix: %s", entry, said)
		}
		if !slices.ContainsFunc(cfg.KeyLimits[0].Match, func(m config.Match) bool { return new(glob.New(m.Descriptor[c.key])).Matches(c.meant) }) {
			t.Errorf("%s: %q does not select %s", entry, meanings[0], c.meant)
		}
	}
}
