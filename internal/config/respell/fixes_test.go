package respell

import (
	"strings"
	"testing"
)

// These stand for the results that have no fix.
const (
	right       = ""
	noPattern   = "advice: " + onlyStars
	noNegation  = "advice: " + notNegation
	onlyOnce    = "advice: write each condition once"
	traefikHelp = "advice: write fields such as"
)

// wantFixes takes the matches of each fix, with " | " between the fixes, or else the start of the advice.
func wantFixes(t *testing.T, translate func(string) *Mistake, cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		var fixes []string
		if m := translate(text); m != nil {
			for _, fix := range m.Fixes {
				fixes = append(fixes, strings.Join(each(fix.Write, Conditions.String), " "))
			}
			if m.Advice != "" {
				fixes = append(fixes, "advice: "+m.Advice)
			}
		}
		if got := strings.Join(fixes, " | "); got != want && !(strings.HasPrefix(want, "advice") && strings.HasPrefix(got, want)) {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
	}
}

func charged(path string) *Mistake { return Path(path, false) }

func TestAPathOfAnotherProgramBecomesTheNarrowestPatternsThatCoverIt(t *testing.T) {
	wantFixes(t, charged, map[string]string{
		"/api/*": right, "/a%2Fb": right, "/a%0Ab": right, "/v1/*:generate": right, "/a.:b": right, "*.php/a": right,

		"/api/":           "{path: /api/*} | {path: /api}",
		"/api//":          "{path: /api/*} | {path: /api}",
		"/":               "{path: /*} | {method: [GET, HEAD, POST], path: /}",
		" /login":         "{path: /login}",
		"login":           "{path: /login}",
		"api/":            "{path: /api/*}",
		".php":            `{path: "*.php"}`,
		".well-known/*":   "{path: /.well-known/*}",
		"index.php/login": "{path: /index.php/login}",
		"/a, /b":          "{path: /a} {path: /b}",
		"/caf%C3%A9":      `{path: "/café"}`,

		// proxies
		"location /api {":       "{path: /api*}",
		"= /login":              "{path: /login}",
		"path /a /b":            "{path: /a} {path: /b}",
		"path_beg /api":         "{path: /api*}",
		"path_beg /v[12]":       "{path: /v1*} {path: /v2*}",
		"path_beg /users/:id/a": "{path: /users/*/a*}",
		"path_end .php .asp":    `{path: "*.php"} {path: "*.asp"}`,
		"path_reg /admin":       `{path: "*/admin*"}`,
		`~* \.(jpg|png)$`:       `{path: "*.jpg"} {path: "*.png"}`,
		"location":              "{path: /location}",
		"POST /login":           "{method: [POST], path: /login}",
		"https://a.example":     "{host: a.example}",
		"https://a.example/":    "{host: a.example}",
		"a.example/api/*":       "{host: a.example, path: /api/*}",
		"/search?q=a%20b&p":     `{path: /search, query: {p: "*", q: "a b"}}`,
		"/search?q=null&&*":     `{path: /search, query: {q: "null"}}`,
		"/search?a*=1":          "advice: match each parameter with query",
		"/search?q=1&q=2":       onlyOnce,
		"/#/login":              "advice: match the path of the requests that the page makes",
		"!/static/*":            noNegation,

		// routers and globs
		"/users/:id":       "{path: /users/*}",
		"/users/<int:id>/": "{path: /users/*}",
		"/posts/{$}":       "{path: /posts}",
		"/a.{css,js}":      "{path: /a.css} {path: /a.js}",
		"/file?.png":       "{path: /file*.png}",
		"/a/**/c":          "{path: /a/c} {path: /a/*/c}",
		"/a/**/*.js":       "{path: /a/*.js}",

		// regular expressions
		"^/api":                               "{path: /api*}",
		"/(login|signup)":                     "{path: /login} {path: /signup}",
		"^/api/*":                             "{path: /api/*}",
		"^/api/+v1$":                          "{path: /api/v1}",
		"^/api/*v1/{2}$":                      "{path: /api/*v1*}",
		`^/users/\d+/keys$`:                   "{path: /users/*/keys}",
		"^/[Bb]ot$":                           "{path: /bot} {path: /Bot}",
		`^/v\d/a$`:                            "{path: /v*/a}",
		"~ /admin":                            `{path: "*/admin*"}`,
		"^/a(/b)?":                            "{path: /a*}",
		"^(/a)?$":                             "{path: /a}",
		`/^\/api\//`:                          "{path: /api/*}",
		"^/(?!health)":                        noNegation,
		"/(a|b":                               noPattern,
		"^$":                                  noPattern,
		"/(ab|cd|ef)(g|h|i)(j|k|l)":           noPattern,
		"^/a[.]":                              "{path: /a.*}",
		`^/a\[b$`:                             noPattern, // the pattern would look like an expression again
		"^/x" + strings.Repeat("(ab|cd)", 30): noPattern,
	})
}

func TestTheFixForAnExemptionHasEachSpellingOfItsPath(t *testing.T) {
	wantFixes(t, func(path string) *Mistake { return Path(path, true) }, map[string]string{
		"/health/":    "{path: /health/*} | {path: /health} {path: /health/}",
		"= /":         "{path: /}",
		"= /health":   "{path: /health}",
		"/users/:id/": "{path: /users/*}",
	})
}

func TestTheSlashIsCalledOptionalOnlyWhereItIs(t *testing.T) {
	for _, c := range []struct {
		path              string
		literal, optional bool
	}{{"/api/", false, true}, {"/api/", true, false}, {"/", false, false}} {
		if got := Path(c.path, c.literal).Fixes[1].Meaning; strings.Contains(got, "with or without the slash") != c.optional {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestARuleOfTraefikBecomesAMatchForEachAlternative(t *testing.T) {
	wantFixes(t, charged, map[string]string{
		"Host(`a.example`) && (Path(`/a`) || PathPrefix(`/b`))":  "{host: a.example, path: /a} {host: a.example, path: /b*}",
		"Path(`/a`) && Host(`a.example`) && Method(`GET`)":       "{method: [GET], host: a.example, path: /a}",
		"PathRegexp(`\\.php$`)":                                  `{path: "*.php"}`,
		"Path(`/a`) && ClientIP(`192.0.2.1`, `10.1.2.3/8`)":      `{path: /a, network: ["192.0.2.1/32", "10.0.0.0/8"]}`,
		"ClientIP(`192.0.2.1`) && Method(`GET`) && Path(`/a`)":   `{method: [GET], path: /a, network: ["192.0.2.1/32"]}`,
		"Header(`x-plan`, `a.b`) && HeaderRegexp(`Zone`, `^eu`)": `{header: {X-Plan: a.b, Zone: "eu*"}}`,
		"Query(`a`, `b`) && Query(`c=d`, `e=f`)":                 "{query: {a: b, c: d, e: f}}",
		"Query(`a`)":                                             `{query: {a: "*"}}`,

		"!Path(`/a`)":                        noNegation,
		"Path(`/a`) && Path(`/b`)":           onlyOnce,
		"Host(`a`) && Host(`b`)":             onlyOnce,
		"Method(`GET`) && Method(`PUT`)":     onlyOnce,
		"ClientIP(`::1`) && ClientIP(`::2`)": onlyOnce,
		"Path(`/a`) Host":                    traefikHelp,
		"(Path(`/a`)":                        traefikHelp,
		"Path(`/a`) && Unknown(`b`, `c`)":    traefikHelp,
		"Header(`X-Plan`)":                   traefikHelp,
		"Header(`X-Plan`, ``)":               traefikHelp,
		"Header(`X Plan`, `pro`)":            traefikHelp,
		"QueryRegexp(`a`, `^\\^`)":           noPattern,
		"Host(`a`, `b`, `c`, `d`, `e`) && Path(`/a`, `/b`, `/c`, `/d`)": noPattern,
	})
}

func TestAHostOfAnotherProgramBecomesPatternsOfNames(t *testing.T) {
	wantFixes(t, Host, map[string]string{
		"*.a.example": right, "localhost": right, "Bücher.example.": right,

		"_":                        "{}",
		".a.example":               `{host: a.example} {host: "*.a.example"}`,
		"server_name a b.example;": "{host: a} {host: b.example}",
		"https://a.example:8443/":  "{host: a.example}",
		"a.example/api/*":          "{host: a.example, path: /api/*}",
		`(www\.)?a\.example`:       "{host: a.example} {host: www.a.example}",
		`~* a\.example$`:           `{host: "*a.example"}`,
		"Host(`a.example`)":        "{host: a.example}",
		"a!b":                      "advice: write a name without a port",
		".a!b":                     "advice: write a name without a port",
		"a,":                       "advice: write a name without a port",
	})
}

func TestAListOfMethodsGetsOneKnownNameInEachEntry(t *testing.T) {
	wantFixes(t, func(list string) *Mistake { return Methods(strings.Split(list, ";")) }, map[string]string{
		"get;PURGE;M-SEARCH": right,

		"*":              "{}",
		"UNSAFE":         "{method: [POST, PUT, PATCH, DELETE]}",
		"!GET|HEAD":      "{method: [POST, PUT, PATCH, DELETE, OPTIONS]}",
		"POST|PUT;PUT":   "{method: [POST, PUT]}",
		"^POST$":         "{method: [POST]}",
		"PSOT":           "{method: [POST]}",
		"POST /login":    "{method: [POST], path: /login}",
		"Method(`POST`)": "{method: [POST]}",
		"POST /a;PUT":    "advice: write names such as",
		"P*":             "advice: write names such as",
		"?":              "advice: write names such as",
	})
}

func TestAValueBecomesPatternsForTheWholeOfWhatClientsSend(t *testing.T) {
	header := func(line string) *Mistake {
		name, value, _ := strings.Cut(line, ": ")
		return Header(name, value)
	}
	wantFixes(t, header, map[string]string{
		"X-Plan: pro": right, "X-Plan: 1.*": right, "Host: ": right, "X-Real-IP: 10.*": right, "Authorization: Bearer *": right,

		"X-Plan: ":                       `{without_header: [X-Plan]} | {header: {X-Plan: "*"}}`,
		"$http_x_plan: pro":              "{header: {X-Plan: pro}}",
		"Host: a.example:80":             "{host: a.example}",
		"X-Forwarded-For: 10.1.0.0/8":    `{network: ["10.0.0.0/8"]}`,
		"Authorization: Bearer":          `{header: {Authorization: "Bearer *"}}`,
		"Authorization: Basic":           `{header: {Authorization: "Basic *"}}`,
		"Content-Type: application/json": `{header: {Content-Type: "application/json*"}}`,
		"User-Agent: Googlebot":          `{header: {User-Agent: "*Googlebot*"}}`,
		"User-Agent: bot|spy":            `{header: {User-Agent: "*bot*"}} {header: {User-Agent: "*spy*"}}`,
		"X-Plan: free|trial":             "{header: {X-Plan: free}} {header: {X-Plan: trial}}",
		"X-Plan: ~pro":                   `{header: {X-Plan: "*pro*"}}`,
		"X-Plan: ^pro":                   `{header: {X-Plan: "pro*"}}`,
		"X-Plan: pro$":                   `{header: {X-Plan: "*pro"}}`,
		"X-Plan: ~*pro":                  `{header: {X-Plan: "*pro*"}} {header: {X-Plan: "*Pro*"}}`,
		"X-Plan: (?i)pro":                "{header: {X-Plan: pro}} {header: {X-Plan: Pro}}",
		"X-Plan: /pro/i":                 `{header: {X-Plan: "*pro*"}} {header: {X-Plan: "*Pro*"}}`,
		"X-Plan: ~*.+":                   `{header: {X-Plan: "*"}}`,
		"X-Plan: ~*^été":                 `{header: {X-Plan: "été*"}}`,
		"X-Plan: !pro":                   noNegation,
		`X-Plan: ^a\|b$`:                 noPattern,
		`X-Plan: ^\^a`:                   noPattern,
	})
	wantFixes(t, Model, map[string]string{"gpt-4.*": right, "gpt-4o, gpt-*, o3": `{model: "gpt-*"} {model: o3}`})
}

func TestAVariableOfNginxBecomesTheNameInTheRequest(t *testing.T) {
	wantFixes(t, func(name string) *Mistake { return Query(name, "a") }, map[string]string{"id": right, "$arg_id": "{query: {id: a}}"})
	wantFixes(t, func(name string) *Mistake { return Cookie(name, "a") }, map[string]string{"sid": right, "$cookie_sid": "{cookie: {sid: a}}"})
	wantFixes(t, func(name string) *Mistake { return WithoutHeader([]string{"A", name}) }, map[string]string{"X-Key": right, "HTTP_X_KEY": "{without_header: [A, X-Key]}"})
}

func TestTheFixForADescriptorHasOnlyThatEntry(t *testing.T) {
	descriptor := func(entry string) *Mistake {
		key, value, _ := strings.Cut(entry, "=")
		return Descriptor(key, value)
	}
	wantFixes(t, descriptor, map[string]string{
		"path=login": right, "path=/": right, "path=/search?q=a": right, "path=/a%20b": right, "remote_address=10.*": right,

		":path=/users/:id":          `{descriptor: {":path": /users/*}}`,
		"plan=a|b":                  "{descriptor: {plan: a}} {descriptor: {plan: b}}",
		"path=POST /login":          "advice: write the path alone",
		"path=https://a.example":    "advice: write the path alone",
		"remote_address=10.0.0.0/8": "advice: write a pattern such as 10.1.*",
	})
}
