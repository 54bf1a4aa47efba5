package snippet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// testbed/frontends makes the printed changes, and compares the result with a real nginx.
func TestReadingNginxsConfiguration(t *testing.T) {
	const (
		shop  = "location @subak_shop { proxy_pass https://192.0.2.7; }"
		lines = "include subak-site.conf; proxy_pass http://subak_shop;"
		site  = "server { location / { " + lines + " } }"
	)
	siteWith := func(line string) string { return "server { location / { " + line + lines + " } }" }
	for _, tc := range []struct{ name, http, origins, want string }{
		{"two lines", site, shop, ""},
		{"Lua", site + "init_by_lua_block { local s = '}' .. \"it's\" }", shop, ""},
		{"a map and types", site + `map $a $b { "" 1; "~^a{2}$" 2; default ""; } types { text/html html; }`, shop, ""},
		{"hidden and generated files", site + "include conf.d/*.conf;", shop, ""},
		{"an origin's lines in http", site + "proxy_ssl_verify on; proxy_read_timeout 5s;", shop, ""},
		{"a location that is not limited", site + "server { location / { proxy_bind 10.0.0.1; proxy_pass http://a; } }", shop, ""},
		{"quotes", site + `proxy_set_header X 'a "b"; \d';`, shop, `+ proxy_set_header X "a \"b\"; \d";`},
		{"a resolver", "server { resolver 10.0.0.1; location / { include subak-site.conf; proxy_pass http://$host; } }", "", "{ proxy_pass http://$host; resolver 10.0.0.1; }"},
		{"headers without line breaks", `map $uri $class { ~^/(a) paid; default $host; } server { location / { set $a $class$a; proxy_set_header A $a$http_b; ` + lines + " } }", shop, ""},
		{"a capture with a harmless name", "server { location ~ (?<http_a>.*) { proxy_set_header A $http_a; " + lines + " } }", shop, "+ proxy_set_header A $subak_line_http_a;"},
		{"a module's variable", `server { set $a ""; set_unescape_uri $a $arg_a; location / { proxy_method $a; ` + lines + " } }", shop, "+ proxy_method $subak_line_a;"},
		{"a redirect", "server { rewrite ^/a /b?$uri permanent; error_page 404 https://a$uri; location / { " + lines + " } }", shop, ""},
		{"a longer variable after the name", "server { location / { proxy_pass http://subak_shop$request_uri_2; } }", shop, "+ proxy_pass http://subak_shop$subak_path_"},
		{"a variable as the path", "server { location / { proxy_pass http://subak_shop$arg_a; } }", shop, "a visitor could choose another origin with this path\n  - proxy_pass http://subak_shop$arg_a;"},
		{"a path", "server { location /a/ { include subak-site.conf; proxy_pass http://subak_shop/b/; } }", shop, "+ proxy_redirect https://192.0.2.7/b/ /a/;"},
		{"a setting that the origin lacks", siteWith("proxy_read_timeout 5s;"), shop, "{ proxy_pass https://192.0.2.7; proxy_read_timeout 5s; }"},
		{"an empty value", site + `proxy_set_header X "";`, shop, `+ proxy_set_header X "";`},
		{"two reasons at one place", site + "proxy_set_header A b; proxy_cache_use_stale error;", shop, "with an invalid header\n  + proxy_cache_use_stale invalid_header;"},
		{"a decoded variable", siteWith("proxy_set_header A $uri;"), shop, whyLineBreak + "\n  - proxy_set_header A $uri;\n  + proxy_set_header A $subak_line_uri;"},
		{"a decoded variable as the host", siteWith("proxy_set_header Host $uri;"), shop, "+ proxy_set_header Host $subak_line_uri;"},
		{"a decoded variable for the second pass", siteWith("proxy_set_header " + valueHeader("uri") + " $uri;"), shop, valueHeader("uri") + " $subak_line_uri;"},
		{"the default host", siteWith("proxy_set_header Host $proxy_host;"), shop, ""},
		{"the default host with a port", siteWith("proxy_set_header Host $proxy_host:8443;"), shop, "+ proxy_set_header Host 192.0.2.7:8443;"},
		{"no include", "server { location / { proxy_pass http://subak_shop; } }", shop, "+ include subak-site.conf;"},
		{"nothing limited", "server { location / { proxy_pass http://a; } }", "", "no location is limited"},
		{"an unknown origin", site, "", "has no location @subak_shop"},
		{"a header in an origin", site, "location @subak_shop { proxy_set_header A b; proxy_pass http://a; }", "move it to the locations"},
		{"a URL in the origins", site, "location / { proxy_pass http://a; }", "has only locations such as"},
		{"a shared file", "include subak-site.conf; server { include shared.conf; } server { include shared.conf; }", "", "+ proxy_pass http://subak_a;"},
		{"a shared file with different headers", "include subak-site.conf; server { proxy_set_header Host a; include shared.conf; } server { include shared.conf; }", "", "its own copy"},
		{"a shared file that is limited only once", "server { include subak-site.conf; include shared.conf; } server { include shared.conf; }", "", "its own copy"},
		{"the former recipe", "server { location / { proxy_set_header Subak-Site $server_name; } }", "", "a second server of its own"},
		{"its header in another directive", site + "proxy_hide_header Subak-Site;", shop, ""},
		{"a missing file", "include missing.conf;", "", "missing.conf"},
		{"a cycle", "include nginx.conf;", "", "includes itself"},
		{"a syntax error", "server {", "", "nginx.conf:1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, text := range map[string]string{
				"nginx.conf": "http { " + tc.http + " }", nginxOriginsFile: tc.origins, "shared.conf": "location / { proxy_pass http://a; }",
				"conf.d/.swap.conf": "}", "conf.d/subak.conf": "# Written by subak snippet\n}",
			} {
				path := filepath.Join(dir, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, err := readNginxCache(filepath.Join(dir, "nginx.conf"))
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}
