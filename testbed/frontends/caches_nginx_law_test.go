//go:build linux && frontends

package frontends

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// These are the settings of nginx's core, proxy, upstream and realip modules that name an origin, a host, a connection
// or a pool. Each runs without Subak, and then with the changes that subak snippet prints.

// nginxSetting is a configuration, and the requests that show its effect.
type nginxSetting struct {
	name string
	// In http, SITE is a server's listen, and ONE and TWO are origins. SECURE has TLS and the certificate in CERTIFICATE,
	// DEAD refuses connections, and SILENT never responds.
	http   string
	visits []rawVisit
}

func get(url string, status int, originMustSee string, headers ...string) rawVisit {
	v := rawVisit{line: "GET " + url, host: "a.cdn.example", status: status, originMustSee: originMustSee}
	for _, line := range headers {
		if host, ok := strings.CutPrefix(line, "Host: "); ok {
			v.host = host
		} else {
			v.headers += line + "\r\n"
		}
	}
	return v
}

func put(url string, status int, originMustSee string) rawVisit {
	return rawVisit{line: "PUT " + url, host: "a.cdn.example", body: strings.Repeat("x", 100_000), status: status, originMustSee: originMustSee}
}

const (
	otherSite = "Host: b.cdn.example"
	// With these, a settingsOrigin adds a header to its response.
	redirectTo = "X-Respond: Location: "
	storable   = "X-Respond: Cache-Control: max-age=600"
)

func nginxLocationSettings() []nginxSetting {
	return []nginxSetting{
		{"merge_slashes", `server { SITE merge_slashes off;
			location / { proxy_pass http://ONE; } location /admin/ { deny all; proxy_pass http://TWO; } }`,
			[]rawVisit{get("//admin/users", 200, "origin 0"), get("/admin/users", 403, ""), get("/a//../admin/", 200, "origin 0")}},
		{"forged-headers", `server { SITE location / { proxy_pass http://ONE; } location /admin/ { deny all; proxy_pass http://TWO; }
			location /silent { proxy_read_timeout 200ms; proxy_pass http://SILENT; } location /private { internal; return 200 private; } }`,
			[]rawVisit{
				get("/", 200, "origin 0", "Subak-Origin: subak_127_0_2_2_9080", "Subak_Origin: subak_127_0_2_2_9080"),
				get("/", 200, "origin 0", "Host: subak_127_0_2_2_9080"), get("/silent", 504, "", "Subak-Timeout: /private", "Subak-Expired: 1"),
				get("/", 200, "origin 0", "X-Respond: Subak-Failed: 1"),
			}},
		{"named-location", `server { SITE location / { try_files /none @app; } location @app { proxy_pass http://TWO; } }`,
			[]rawVisit{get("/a?b", 200, "origin 1"), put("/a", 200, "100000 bytes")}},
		{"internal-location", `server { SITE location / { proxy_pass http://ONE; } location /files/ { internal; proxy_set_header X-Respond ""; proxy_pass http://TWO/; } }`,
			[]rawVisit{get("/", 200, "origin 1 saw GET /a", "X-Respond: X-Accel-Redirect: /files/a"), get("/files/a", 404, "")}},
		{"nested-location", `server { SITE location / { proxy_http_version 1.1; proxy_set_header X-Outer 1; proxy_pass http://ONE;
			location /in/ { proxy_pass http://TWO; } } }`,
			[]rawVisit{
				get("/in/", 200, "X-Outer"), get("/", 200, "", redirectTo+"http://ONE/a"),
				get("/in/", 200, "", redirectTo+"http://ONE/a"), get("/in/", 200, "", redirectTo+"http://TWO/a"),
			}},
		{"servers-with-one-name", `server { SITE server_name a.cdn.example; location / { proxy_pass http://ONE; } }
			server { listen ` + secureSiteAddress + ` ssl; server_name a.cdn.example; ssl_certificate CERTIFICATE; ssl_certificate_key KEY;
			location / { proxy_pass http://TWO; } }`,
			[]rawVisit{get("/", 200, "origin 0"), {secure: true, line: "GET /", host: "a.cdn.example", status: 200, originMustSee: "origin 1"}}},
		{"if-and-limit_except", `server { SITE location / { proxy_pass http://ONE; if ($arg_two) { proxy_pass http://TWO; }
			limit_except GET { proxy_pass http://TWO; } } }`,
			[]rawVisit{get("/", 200, "origin 0", redirectTo+"http://ONE/a"), get("/?two=1", 200, "origin 1", redirectTo+"http://TWO/a"), put("/", 200, "origin 1")}},
		{"path", `server { SITE location /shop/ { proxy_pass http://ONE/v2/; } location / { proxy_pass http://ONE; } }`,
			[]rawVisit{
				get("/shop/a%20b%2Fc?d", 200, "GET /v2/a%20b/c?d"), get("/shop", 301, ""), get("/", 200, "", redirectTo+"http://ONE/v2/a"),
				get("/shop/", 200, "", redirectTo+"http://ONE/v2/a"), get("/shop/", 200, "", redirectTo+"http://ONE/other"),
			}},
		{"rewrite", `server { SITE location / { rewrite ^/old/(.*) /admin/$1 break; proxy_pass http://ONE; } location /admin/ { deny all; proxy_pass http://TWO; } }`,
			[]rawVisit{get("/old/a?b", 200, "origin 0 saw GET /admin/a?b")}},
	}
}

func nginxHostSettings() []nginxSetting {
	return []nginxSetting{
		{"default-key", `proxy_cache site; server { SITE location / { proxy_pass http://ONE; } }
			server { SITE server_name b.cdn.example; location / { proxy_pass http://TWO; } }
			server { SITE server_name c.cdn.example; location / { proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "at ONE", storable), get("/", 200, "origin 1", otherSite), get("/", 200, "X-Respond", "Host: c.cdn.example")}},
		{"proxy_host", `server { SITE location / { proxy_set_header Host $proxy_host; proxy_set_header X-To "$proxy_host port $proxy_port"; proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "X-To: ONE port 9080")}},
		{"inherited-headers", `proxy_set_header X-Http 1; server { SITE location / { proxy_pass http://ONE; } }
			server { SITE server_name b.cdn.example; proxy_set_header Host $host; proxy_set_header X-User ""; location / { proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "X-Http"), get("/", 200, "at b.cdn.example", otherSite, "X-User: admin")}},
		{"proxy_redirect", `server { SITE location / { proxy_pass http://ONE; } location /off { proxy_redirect off; proxy_pass http://TWO; }
			location /own { proxy_pass http://TWO; proxy_redirect default; proxy_redirect http://b/ $scheme://$host/b/; } }`,
			[]rawVisit{
				get("/", 200, "", redirectTo+"http://ONE/a"), get("/", 200, "", redirectTo+"https://ONE/a"), get("/", 200, "", redirectTo+"/a"),
				get("/", 200, "", "X-Respond: Refresh: 1; url=http://ONE/a"), get("/off", 200, "", redirectTo+"http://TWO/a"),
				get("/own", 200, "", redirectTo+"http://TWO/a"), get("/own", 200, "", redirectTo+"http://b/a"), get("/own", 200, "", redirectTo+"/a"),
			}},
		{"cookies", `proxy_cookie_domain origin.example $host; proxy_cookie_path / /a/; proxy_cookie_flags ~ secure; server { SITE location / { proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "", "X-Respond: Set-Cookie: a=1; Domain=origin.example; Path=/")}},
		{"variable", `map $cookie_pool $pool { two TWO; default ONE; } proxy_cache site;
			server { SITE location / { proxy_set_header Cookie ""; proxy_pass http://$pool; }
			location ~ ^/to/(\d)/(.*) { proxy_pass http://127.0.2.$1:9080/$2x; }
			location /url { set $url http://TWO/whole; proxy_pass $url; } }`,
			[]rawVisit{
				get("/", 200, "origin 0", storable), get("/", 200, "origin 1", "Cookie: pool=two"), get("/", 200, "X-Respond"),
				get("/a", 200, "origin 0", "Subak-Value-Pool: TWO"), get("/to/2/a", 200, "origin 1 saw GET /ax"), get("/url", 200, "GET /whole"),
			}},
		{"realip", `set_real_ip_from 127.0.9.1; real_ip_header X-Client; server { SITE location / { proxy_set_header X-Seen $remote_addr; proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "X-Seen: 192.0.2.1", "X-Client: 192.0.2.1")}},
		{"connection", `server { SITE location / { proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;
			proxy_set_header X-Forwarded-For $remote_addr; proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "X-Forwarded-For: "+strangerAddress, "Connection: X-Forwarded-For, Subak-Origin, Subak-Client")}},
		{"filters", `sub_filter origin "the origin"; sub_filter_types *; proxy_hide_header X-Hidden; add_header X-Added 1; limit_conn_zone $host zone=hosts:32k; limit_conn hosts 1;
			server { SITE location / { proxy_pass http://ONE; } location /shown { proxy_hide_header X-Other; proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "the origin 0", "X-Respond: X-Hidden: 1"), get("/shown", 200, "", "X-Respond: X-Hidden: 1")}},
		{"x-accel", `proxy_cache site; server { SITE location / { proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "", "X-Respond: X-Accel-Expires: 600"), get("/", 200, "X-Respond")}},
	}
}

func nginxConnectionSettings() []nginxSetting {
	var spread []rawVisit
	for i := range 8 {
		spread = append(spread, get(fmt.Sprint("/", i), 200, "", fmt.Sprint("Cookie: user=", i), fmt.Sprintf("X-Client: 192.0.%d.1", i)))
	}
	return []nginxSetting{
		{"proxy_bind", `proxy_bind 127.0.5.1; server { SITE location / { proxy_pass http://ONE; } location /own { proxy_bind 127.0.5.2; proxy_pass http://ONE; } }
			server { SITE server_name b.cdn.example; set $source 127.0.5.3; proxy_bind $source; location / { proxy_pass http://ONE; } }`,
			[]rawVisit{get("/", 200, "from 127.0.5.1"), get("/own", 200, "from 127.0.5.2"), get("/", 200, "from 127.0.5.3", otherSite)}},
		{"proxy_ssl", `proxy_ssl_trusted_certificate CERTIFICATE; proxy_ssl_name $server_name; proxy_ssl_session_reuse off;
			server { SITE server_name a.cdn.example; proxy_ssl_verify on; proxy_ssl_server_name on; location / { proxy_pass https://SECURE; }
			location /wrong { proxy_ssl_name wrong.example; proxy_pass https://SECURE; }
			location /client { proxy_ssl_certificate CERTIFICATE; proxy_ssl_certificate_key KEY; proxy_pass https://SECURE; } }`,
			[]rawVisit{get("/", 200, "SNI: a.cdn.example", otherSite), get("/wrong", 502, ""), get("/client", 200, "1 certificates"), get("/", 200, "0 certificates")}},
		{"keepalive", `upstream pool { server ONE max_conns=1; keepalive 1; }
			server { SITE proxy_http_version 1.1; proxy_set_header Connection ""; location / { proxy_pass http://pool; } }`,
			[]rawVisit{get("/", 200, "HTTP/1.1 at pool"), get("/", 200, "", redirectTo+"http://pool/a")}},
		{"hash", `upstream pool { hash $cookie_user$request_uri; server ONE; server TWO; }
			server { SITE location / { proxy_set_header Cookie ""; proxy_pass http://pool/v2/; } }`, spread},
		{"ip_hash", `upstream pool { ip_hash; server ONE; server TWO; }
			server { SITE set_real_ip_from 127.0.9.1; real_ip_header X-Client; location / { proxy_pass http://pool; } }`, spread},
		{"backup", `upstream pool { server DEAD max_fails=0; server TWO backup; }
			server { SITE location / { proxy_pass http://pool; } location /once { proxy_next_upstream_tries 1; proxy_pass http://pool; } }`,
			[]rawVisit{get("/", 200, "origin 1"), put("/", 200, "100000 bytes"), get("/once", 502, "")}},
		{"proxy_next_upstream", `upstream pool { server ONE max_fails=0; server TWO backup; }
			server { SITE proxy_http_version 1.1; proxy_next_upstream http_404; location / { proxy_pass http://pool; } }`,
			[]rawVisit{get("/", 404, "origin 1", statusHeader+": 404"), put("/missing", 404, "origin 1")}},
		{"proxy_read_timeout", `upstream pool { server SILENT max_fails=0; server TWO backup; }
			server { SITE location / { proxy_read_timeout 500ms; proxy_pass http://pool; } location /alone { proxy_read_timeout 200ms; proxy_pass http://SILENT; } }`,
			[]rawVisit{get("/", 200, "origin 1"), get("/alone", 504, "")}},
		{"unix-socket", `server { listen unix:origin.sock; return 200 "$http_host $request_uri"; }
			server { SITE location / { proxy_pass http://unix:origin.sock:/v2/; } }`, []rawVisit{get("/a", 200, "localhost /v2/a")}},
	}
}

func nginxFailureSettings() []nginxSetting {
	return []nginxSetting{
		{"error_page", `error_page 404 502 504 /sorry; server { SITE location /sorry { return 200 sorry; } location / { proxy_pass http://ONE; }
			location /dead { proxy_pass http://DEAD; } location /silent { proxy_read_timeout 200ms; proxy_pass http://SILENT; }
			location /spare { error_page 502 = @spare; proxy_pass http://DEAD; } location @spare { proxy_pass http://TWO; } }`,
			[]rawVisit{
				get("/dead", 502, "sorry"), get("/silent", 504, "sorry"), put("/spare", 200, "100000 bytes"),
				get("/missing", 404, "origin 0"), get("/", 502, "origin 0", statusHeader+": 502"),
			}},
		{"proxy_intercept_errors", `server { SITE proxy_intercept_errors on; error_page 404 502 = @spare; location @spare { proxy_intercept_errors off; proxy_pass http://TWO; }
			location / { proxy_pass http://ONE; } location /dead { proxy_pass http://DEAD; } }`,
			[]rawVisit{get("/missing", 404, "origin 1"), get("/dead", 200, "origin 1")}},
		// A page is stored as expired, and is then requested from a location with the same key.
		{"proxy_cache_use_stale", `proxy_cache site; proxy_cache_key $args; server { SITE proxy_cache_use_stale error timeout;
			location / { proxy_pass http://ONE; } location /dead { proxy_pass http://DEAD; } location /silent { proxy_read_timeout 200ms; proxy_pass http://SILENT; } }
			server { SITE server_name b.cdn.example; location / { proxy_pass http://ONE; } location /dead { proxy_pass http://DEAD; } }`,
			[]rawVisit{
				get("/?1", 200, "", "X-Respond: X-Accel-Expires: @1"), get("/dead?1", 200, "origin 0"), get("/silent?1", 200, "origin 0"),
				get("/?1", 503, "", statusHeader+": 503"), get("/?1", 502, "", statusHeader+": 502"), get("/dead?1", 502, "", otherSite),
			}},
		{"stale-if-error", `proxy_cache site; proxy_cache_key $args; server { SITE location / { proxy_pass http://ONE; }
			location /dead { proxy_pass http://DEAD; } location /silent { proxy_read_timeout 200ms; proxy_pass http://SILENT; }
			location /late { proxy_read_timeout 2100ms; proxy_pass http://SILENT; } }`,
			[]rawVisit{
				get("/?1", 200, "", "X-Respond: Cache-Control: max-age=1, stale-if-error=600"), get("/late?2", 504, ""), // meanwhile the page expires
				get("/dead?1", 200, "origin 0"), get("/silent?1", 200, "origin 0"), get("/?1", 502, "origin 0", statusHeader+": 502"),
			}},
	}
}

// settingsOrigin also tells what it knows of the connection, and responds with the header in X-Respond.
type settingsOrigin struct{ tellingOrigin }

func (o *settingsOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if name, value, ok := strings.Cut(r.Header.Get("X-Respond"), ": "); ok {
		w.Header().Set(name, value)
	}
	var told strings.Builder
	o.tell(&told, r)
	source, _, _ := net.SplitHostPort(r.RemoteAddr)
	fmt.Fprintln(&told, "from", source)
	if r.TLS != nil {
		fmt.Fprintln(&told, len(r.TLS.PeerCertificates), "certificates")
	}
	status := http.StatusOK
	if r.URL.Path == "/missing" {
		status = http.StatusNotFound
	}
	_, _ = fmt.Sscan(r.Header.Get(statusHeader), &status) // most requests have none
	w.WriteHeader(status)
	fmt.Fprint(w, told.String())
}

// startSettingsOrigins returns a machine with a node, and what the names in a setting stand for.
func startSettingsOrigins(t *testing.T, p policy) (*machine, *strings.Replacer) {
	return startSettingsOriginsIn(t, 1, p)
}

// startSettingsOriginsIn is startSettingsOrigins for the first machine of a cluster.
func startSettingsOriginsIn(t *testing.T, size int, p policy) (*machine, *strings.Replacer) {
	m := startCluster(t, newComputer(t), frontendNamed("nginx-cache"), size, p).machines[0]
	one, two, secure, dead, silent := originHost(0)+":9080", originHost(1)+":9080", originHost(0)+":9443", originHost(2)+":9080", originHost(3)+":9080"
	first := m.Serve(t, one, &settingsOrigin{tellingOrigin{number: 0}})
	m.Serve(t, two, &settingsOrigin{tellingOrigin{number: 1}})
	m.Serve(t, silent, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	cert, key := rig.NewCertificate("*.cdn.example")
	pair, err := tls.X509KeyPair(cert, key)
	must(t, err)
	listener, err := m.host.Listen("tcp", secure)
	must(t, err)
	go first.Serve(tls.NewListener(listener, &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert}))
	return m, strings.NewReplacer("SITE", "listen "+siteAddress+";", "ONE", one, "TWO", two, "SECURE", secure, "DEAD", dead, "SILENT", silent,
		"CERTIFICATE", m.Write(t, "cert.pem", string(cert)), "KEY", m.Write(t, "key.pem", string(key)))
}

// replaceNginx stops nginx, and gives it another configuration and an empty cache.
func (m *machine) replaceNginx(t *testing.T, http string) {
	m.killProxy()
	must(t, rig.Await(t.Context(), 10*time.Millisecond, func() bool { return !m.Listens(siteAddress) }))
	for _, name := range []string{"cache", "conf.d", "subak-origins.conf", "origin.sock"} {
		must(t, os.RemoveAll(m.Path(name)))
	}
	m.installNginxCache(t, http)
}

func (s nginxSetting) responses(t *testing.T, m *machine, names *strings.Replacer) (pages []page) {
	m.startProxy(t)
	for _, v := range s.visits {
		v.headers = names.Replace(v.headers)
		pages = append(pages, m.visitRaw(t, v))
	}
	return pages
}

// The names are TestNginxsSettingsKeepTheirEffect/SETTING.
func TestNginxsSettingsKeepTheirEffect(t *testing.T) { wantNginxsSettingsKept(t, 1) }

// In a cluster, a miss passes one more server of nginx.
func TestNginxsSettingsKeepTheirEffectInACluster(t *testing.T) { wantNginxsSettingsKept(t, 3) }

func wantNginxsSettingsKept(t *testing.T, size int) {
	m, names := startSettingsOriginsIn(t, size, policy{limit: 1000})
	for _, settings := range [][]nginxSetting{nginxLocationSettings(), nginxHostSettings(), nginxConnectionSettings(), nginxFailureSettings()} {
		for _, s := range settings {
			t.Run(s.name, func(t *testing.T) {
				m.replaceNginx(t, names.Replace(s.http))
				before := s.responses(t, m, names)
				m.replaceNginx(t, nginxInclude+names.Replace(s.http))
				m.addSubakToNginx(t)
				if site := m.Read(t, "site.conf"); strings.Count(site, "proxy_pass ") != strings.Count(site, "proxy_pass http://subak") {
					t.Fatalf("a proxy_pass does not lead to the node:\n%s", site)
				}
				for i, got := range s.responses(t, m, names) {
					v, want := s.visits[i], before[i]
					// Neither a visitor nor an origin can send the recipe's headers to the other.
					want.body, got.body = withoutLines(want.body, "Subak-"), withoutLines(got.body, "X-Respond: Subak-")
					want.Header.Del("Subak-Failed")
					if want.StatusCode != v.status || !strings.Contains(want.body, names.Replace(v.originMustSee)) {
						t.Errorf("%s with %q: without Subak, want %d with %q; got %s", v.line, v.headers, v.status, v.originMustSee, want)
					} else if got.String() != want.String() || got.Header.Get("Set-Cookie") != want.Header.Get("Set-Cookie") {
						t.Errorf("%s with %q:\ngot  %s\nwant %s", v.line, v.headers, got, want)
					}
				}
			})
		}
	}
}

func TestNginxNeedsOnlyTheGuidesTwoLines(t *testing.T) {
	m, names := startSettingsOrigins(t, policy{limit: 1000})
	m.replaceNginx(t, names.Replace("server { SITE location / { "+nginxCache+blockOf(t, cachesGuide, "nginx", 1)+"} }"))
	m.Write(t, "subak-origins.conf", replaceOnce(t, blockOf(t, cachesGuide, "nginx", 0), "192.0.2.7", names.Replace("SECURE")))
	if refusal := m.addSubakToNginx(t); refusal != "" {
		t.Error(refusal)
	}
	m.startProxy(t)
	if got := m.visitRaw(t, get("/", 0, "")); !strings.Contains(got.body, names.Replace("at SECURE")) {
		t.Errorf("got %s", got)
	}
}

func TestNginxStoresNoRefusalAlthoughItIgnoresCacheControl(t *testing.T) {
	m, names := startSettingsOrigins(t, policy{limit: 1})
	m.replaceNginx(t, nginxInclude+names.Replace(`proxy_cache site; proxy_ignore_headers Cache-Control; proxy_cache_valid any 1h; proxy_no_cache $arg_private;
		server { SITE location / { proxy_pass http://ONE; } }`))
	m.addSubakToNginx(t)
	m.startProxy(t)
	var refused string
	for i := 0; refused == ""; i++ {
		if url := fmt.Sprint("/", i); m.visitRaw(t, get(url, 0, "")).StatusCode == http.StatusTooManyRequests {
			refused = url
		}
	}
	served := func(url, header string) (got page) {
		must(t, m.proxy.Await(t.Context(), url, paced(func() bool {
			got = m.visitRaw(t, get(url, 0, "", header))
			return got.StatusCode == http.StatusOK
		})))
		return got
	}
	served(refused, "X-User: a")
	served("/?private=1", "X-User: a")
	if got := served("/?private=1", "X-User: b"); !strings.Contains(got.body, "X-User: b") {
		t.Errorf("the inherited proxy_no_cache is lost: %s", got)
	}
}
