//go:build linux && frontends

package frontends

import (
	"encoding/base64"
	"net/url"
	"strings"
	"testing"
)

// The names are TestNginxsVisitorsCannotChooseTheOrigin/SETTING.
func TestNginxsVisitorsCannotChooseTheOrigin(t *testing.T) {
	const (
		origins = "location @subak_shop { proxy_pass http://ONE; }\nlocation @subak_shop_admin { proxy_pass http://TWO; }\n"
		denied  = "server { SITE server_name b.cdn.example; location / { deny all; proxy_pass http://subak_shop_admin; } }"
		// The forged lines end the request, so the site's own lines after them do not count.
		headers = "\r\nHost: a\r\nSubak-Origin: subak_shop_admin\r\nSubak-Client: 192.0.2.1\r\nSubak-Host: b.cdn.example\r\nSubak-Scheme: http\r\nConnection: close\r\n\r\n"
	)
	inHeader, inLine := "/a"+url.PathEscape(headers), "/a"+url.PathEscape(" HTTP/1.1"+headers)
	user := func(name string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"))
	}
	// The site's lines stand before the include, as an operator may put them.
	site := func(location, lines string) string {
		return "server { SITE location " + location + " { " + lines + " " + nginxInclude + "} }"
	}
	const shop = "proxy_pass http://subak_shop;"
	m, names := startSettingsOrigins(t, policy{limit: 1000})
	for _, s := range []nginxSetting{
		{"hash", "upstream pool { hash $uri consistent; server ONE; server ONE; }" + site("/", "proxy_pass http://pool;"),
			[]rawVisit{get(inHeader, 200, "origin 0"), get("/a%0Ab", 200, "GET /a%0Ab")}},
		{"carried-capture", site("~ (?s)^/(.*)", "proxy_pass http://ONE/$1;"), []rawVisit{get(inHeader, 200, "origin 0"), get("/a", 200, "GET /a")}},
		{"carried-by-hand", site("/", "proxy_set_header Subak-Value-uri $uri; "+shop), []rawVisit{get(inHeader, 200, "origin 0")}},
		{"header", site("/", "proxy_set_header X-Path $document_uri; "+shop), []rawVisit{get(inHeader, 200, "origin 0"), get("/a%20b", 200, "X-Path: /a b")}},
		{"inherited-header", "map $host $path { default $uri; } proxy_set_header X-Path $path;" + site("/", shop),
			[]rawVisit{get(inHeader, 200, "origin 0"), get("/a", 200, "X-Path: /a")}},
		{"user", site("/", "proxy_set_header X-User $remote_user; "+shop), []rawVisit{get("/", 200, "origin 0", user("a\r\n\r\n")), get("/", 200, "X-User: a", user("a"))}},
		{"path", site("~ (?s)^/(.)(.*)", "proxy_pass http://subak_shop/$1x$2;"), []rawVisit{get(inLine, 200, "origin 0"), get("/ab", 200, "GET /axb")}},
		{"set", site("~ (?s)^/(?<rest>.*)", "set $to $rest; proxy_pass http://subak_shop/$to;"), []rawVisit{get(inLine, 200, "origin 0"), get("/a", 200, "GET /a")}},
		{"rewrite", site("/", "rewrite ^ /app?q=$uri? break; "+shop), []rawVisit{get(inLine, 200, "origin 0"), get("/a", 200, "GET /app?q=/a")}},
		{"rewrite-with-capture", site("/", "rewrite (?s)^/(.*) /$1?q=$1 break; "+shop), []rawVisit{get(inLine, 200, "origin 0"), get("/a%0Ab", 200, "GET /a%0Ab?q=a%0Ab")}},
		{"query", site("/", "set $args q=$uri; rewrite ^ /app break; "+shop), []rawVisit{get(inLine, 200, "origin 0"), get("/a", 200, "GET /app?q=/a")}},
		{"try_files", "server { SITE location / { try_files /none /app$uri; } location /app { " + shop + " } }",
			[]rawVisit{get("/%3F"+inLine, 200, "origin 0"), get("/a", 200, "GET /app/a")}},
		{"error_page", "server { SITE location / { error_page 404 = /app?q=$uri; return 404; } location /app { " + shop + " } }",
			[]rawVisit{get(inLine, 200, "origin 0"), get("/a", 200, "GET /app?q=/a")}},
		{"after-the-name", site("~ (?s)^/shop(.*)", "proxy_pass http://subak_shop$1$is_args$args;"),
			[]rawVisit{get("/shop_admin/x", 200, "origin 0"), get("/shop"+inLine, 200, "origin 0"), get("/shop/x?y", 200, "GET /x?y"), get("/shop?y", 200, "GET /?y")}},
		{"request_uri", site("/", "proxy_pass http://subak_shop$request_uri;"), []rawVisit{get(inLine, 200, "origin 0"), get("/a%0Ab", 200, "GET /a%0Ab")}},
	} {
		t.Run(s.name, func(t *testing.T) {
			m.replaceNginx(t, nginxInclude+names.Replace(s.http+" "+denied))
			m.Write(t, "subak-origins.conf", names.Replace(origins))
			m.addSubakToNginx(t)
			for i, got := range s.responses(t, m, names) {
				if v := s.visits[i]; got.StatusCode != v.status || !strings.Contains(got.body, v.originMustSee) {
					t.Errorf("%s: want %d with %q; got %s", v.line, v.status, v.originMustSee, got)
				}
			}
		})
	}
}
