//go:build slow

package proxies

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/fcgi"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// This file checks that a site works as before when its limit stands where requests leave for the origin.

// requestHeader is the line that a block repeats beside its own proxy_set_header lines.
const requestHeader = "proxy_set_header Subak-Request $subak_request;"

// behindCache returns the second server, which passes requests on with pass, and the lines for the site's location.
func (r *stage) behindCache(pass string) (server, location string) {
	text, _ := r.snippet("nginx", "--behind-cache", "--module", r.module("nginx"))
	return operator.NginxBehindCache(text, r.write("behind.conf", text), r.dir, pass)
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// frontController has the usual rules of a PHP site, and the lines of the location for its scripts.
const frontController = `server { listen SITE; server_name %s; root DIR;
` + nginxTrustsBalancer + `
location / { try_files $uri /index.php?$args; }
location ~ \.php$ { if (!-f DIR$uri) { return 404; } %s }
%s
}
`

func TestAFastCGIApplicationSeesItsClientsRequest(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, "")
		r.current = current
		r.write("index.php", "")
		r.write("style.css", "static")
		application := listen(t)
		go fcgi.Serve(application, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			client, _, _ := net.SplitHostPort(req.RemoteAddr)
			fmt.Fprintf(w, "%s %s for %s", fcgi.ProcessEnv(req)["SCRIPT_FILENAME"], req.URL, client)
		}))
		pass := "include /etc/nginx/fastcgi.conf; fastcgi_pass " + application.Addr().String() + ";"
		second, lines := r.behindCache("root DIR; " + pass + " fastcgi_param REQUEST_URI $subak_request_uri;")
		d := r.startNginxWith(second +
			fmt.Sprintf(frontController, "uncached", nginxPlacements()["origin"], "location @origin {"+pass+"}") +
			fmt.Sprintf(frontController, "cached", lines+requestHeader+"proxy_set_header Host $host;", ""))
		for _, host := range []string{"uncached", "cached"} {
			header := []string{"Host: " + host, "X-Forwarded-For: " + openClient}
			// The rule for /paid/* must see the client's path, which the site has rewritten.
			a := d.await("/paid/a?b=c", http.StatusOK, header...)
			if want := fmt.Sprintf("%s/index.php http://%s/paid/a?b=c for %s", r.dir, host, openClient); a.body != want {
				t.Errorf("the application got %q, want %q", a.body, want)
			}
			for path, want := range map[string]int{"/free": 429, "/paid/%2e%2e/free": 429, "/index.php": 429, "/style.css": 200, "/missing.php": 404} {
				if got := d.get(path, header...).StatusCode; got != want {
					t.Errorf("%s%s: got %d, want %d", host, path, got, want)
				}
			}
		}
	})
}

// nginx drops a location's content_by_lua inside of limit_except, and would then serve the script as a file.
func TestNginxNeverServesAScriptsSource(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, "")
		r.current = current
		r.write("index.php", "the source")
		_, added := r.snippet("nginx")
		const conditions, pass = "if ($arg_a) { set $a 1; } limit_except GET { allow all; }", "proxy_pass http://ORIGIN;"
		const server = "server { listen SITE; server_name %s; root DIR;\n%s}\n"
		d := r.startNginxWith(fmt.Sprintf(server, "renamed", operator.NginxLimited(added, "", conditions+pass)) +
			fmt.Sprintf(server, "mistaken", operator.NginxLimited(added, conditions, pass)))
		d.await("/", http.StatusOK, "Host: renamed", paid)
		for method, want := range map[string]int{"GET": http.StatusTooManyRequests, "POST": http.StatusNotFound} {
			if a := send(t, method, r.url("/index.php?a=1"), "", "Host: renamed", paid); !strings.HasPrefix(a.body, "origin:") {
				t.Errorf("%s: got %d %q, want the origin's response", method, a.StatusCode, a.body)
			}
			if a := send(t, method, r.url("/index.php?a=1"), "", "Host: mistaken"); a.StatusCode != want {
				t.Errorf("%s with conditions in the new location: got %d %q, want %d", method, a.StatusCode, a.body, want)
			}
		}
	})
}

func TestARequestPaysForEachTripToTheOrigin(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, everyKey) // so that the node decides each one
		r.current = current
		_, added := r.snippet("nginx")
		const pass = "rewrite ^/old /new last; proxy_pass http://ORIGIN; proxy_intercept_errors on; error_page 404 = /new;"
		application := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/missing" {
				w.WriteHeader(http.StatusNotFound)
			}
		}))
		t.Cleanup(application.Close)
		r.origin.addr = application.Listener.Addr().String()
		d := r.startNginxWith("server { listen SITE;\n" + operator.NginxLimited(added, "", pass) + "}")
		d.await("/", http.StatusOK, paid)
		for path, want := range map[string]float64{"/old": 1, "/missing": 2} {
			before := r.questions()
			if a := d.get(path, paid); a.StatusCode != http.StatusOK || r.questions()-before != want {
				t.Errorf("%s: got %d after %v decisions, want 200 after %v", path, a.StatusCode, r.questions()-before, want)
			}
		}
	})
}

func TestNginxLimitsGRPCAtItsOrigin(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, "")
		r.current = current
		service, address := grpc.NewServer(), listen(t)
		grpc_health_v1.RegisterHealthServer(service, health.NewServer())
		go service.Serve(address)
		t.Cleanup(service.Stop)
		d := r.startNginxWith("server { listen SITE http2;\n" + operator.NginxLimited(nginxPlacements()["origin"], "", "grpc_pass "+address.Addr().String()+";") + "}")
		conn, err := grpc.NewClient(r.site, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		watch := func(class string) codes.Code {
			ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "x-class", class), time.Minute)
			defer cancel()
			stream, err := grpc_health_v1.NewHealthClient(conn).Watch(ctx, &grpc_health_v1.HealthCheckRequest{})
			if err == nil {
				_, err = stream.Recv()
			}
			return status.Code(err)
		}
		d.pollSlowly("the first message of a stream", func() bool { return watch("paid") == codes.OK })
		if got := watch("free"); got != codes.Unavailable {
			t.Errorf("a call without tokens got %v, want Unavailable", got)
		}
	})
}

// serveApplication has one path for each thing that a second server could break.
func serveApplication(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/upload":
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n)
	case "/download":
		w.Header().Set("X-Accel-Redirect", "/files/secret.txt")
	case "/cookies":
		w.Header().Set("Set-Cookie", "a="+strings.Repeat("b", 12000))
	case "/expired":
		w.Header().Set("Cache-Control", "max-age=1")
		if r.Header.Get("X-Crash") != "" {
			panic(http.ErrAbortHandler)
		}
	case "/socket":
		conn, buffer, _ := http.NewResponseController(w).Hijack()
		defer func() { _ = conn.Close() }()
		fmt.Fprintf(conn, "HTTP/1.1 101 OK\r\nConnection: %s\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Connection"), r.Header.Get("Upgrade"))
		line, _ := buffer.ReadString('\n')
		fmt.Fprint(conn, "echo ", line)
	default:
		fmt.Fprintf(w, "%s for %s%s", r.Host, r.Header.Get("X-Forwarded-For"), r.Header.Get("Subak-Request"))
	}
}

// cachingSite stores every response that it may, whatever its Cache-Control says. Its http block has directives
// that must apply once.
const cachingSite = `
proxy_cache_path DIR/cache keys_zone=site:1m;
add_header X-Once 1;
add_header X-Cache $upstream_cache_status always;
limit_req_zone $http_x_visitor zone=visitors:1m rate=1r/m;
limit_req zone=visitors;
error_page 502 /files/secret.txt;
server { listen SITE; root DIR;
` + nginxTrustsBalancer + `
client_max_body_size 8m;
proxy_buffer_size 16k; proxy_buffers 8 16k;
proxy_http_version 1.1;
location /files/ { internal; alias DIR/; }
location /forgotten { proxy_set_header A b; proxy_pass http://subak_origin; }
location /expired { proxy_cache site; proxy_cache_use_stale error; LINES }
location / {
    proxy_cache site; proxy_cache_valid any 1h; proxy_ignore_headers Cache-Control;
    proxy_set_header Host $host;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $http_connection;
    ` + requestHeader + `
    LINES
} }
`

func TestASiteWorksAsBeforeWithAServerBehindItsCache(t *testing.T) {
	eachNginx(t, func(t *testing.T, current bool) {
		r := paidByHeader(t, everyKey)
		r.current = current
		r.write("secret.txt", "a file")
		application := httptest.NewServer(http.HandlerFunc(serveApplication))
		t.Cleanup(application.Close)
		second, lines := r.behindCache("proxy_pass " + application.URL + ";")
		d := r.startNginxWith(second + strings.ReplaceAll(cachingSite, "LINES", lines))
		d.await("/first", http.StatusOK, paid)
		want := func(what string, a response, status int, body string) {
			t.Helper()
			if a.StatusCode != status || !strings.HasPrefix(a.body, body) {
				t.Errorf("%s: got %d %q, want %d %q", what, a.StatusCode, a.body, status, body)
			}
		}

		want("a miss without tokens", d.get("/page"), 429, "")
		a := d.get("/page", paid, "Host: shop.example", "X-Forwarded-For: "+openClient, "X-Visitor: a", "Subak-Request: http 1 a a / 192.0.2.1")
		if a.body != "shop.example for "+openClient || len(a.Header.Values("X-Once")) != 1 || a.Header.Get("RateLimit") != "" {
			t.Errorf("a miss after a refusal: got %d %q, %v", a.StatusCode, a.body, a.Header)
		}
		want("a hit without tokens", d.get("/page"), 200, "shop.example")
		want("a location without the header", d.get("/forgotten", paid), 500, "Repeat the line")
		want("X-Accel-Redirect", d.get("/download", paid), 200, "a file")
		want("large headers", d.get("/cookies", paid), 200, "")
		a = send(t, "POST", r.url("/upload"), strings.Repeat("x", 3<<20), paid)
		want("an upload", a, 200, fmt.Sprint(3<<20))
		if a.Header.Get("RateLimit") == "" {
			t.Errorf("a response that no cache stores lacks the client's quota: %v", a.Header)
		}
		before := r.questions()
		want("the page for a failed origin", d.get("/expired?new", paid, "X-Crash: 1"), 502, "a file")
		if n := r.questions() - before; n != 1 {
			t.Errorf("a failed request was sent %v times", n)
		}
		d.get("/expired", paid)
		d.pollSlowly("a stale response", func() bool { return d.get("/expired", paid, "X-Crash: 1").Header.Get("X-Cache") == "STALE" })
		if got := r.echoOnWebSocket(); got != "echo hello\n" {
			t.Errorf("a WebSocket returned %q", got)
		}
	})
}

func (r *stage) echoOnWebSocket() string {
	conn, err := net.Dial("tcp", r.site)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn, "GET /socket HTTP/1.1\r\nHost: a\r\n%s\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n", paid)
	reader := bufio.NewReader(conn)
	res, err := http.ReadResponse(reader, nil)
	if err != nil || res.Header.Get("Upgrade") != "websocket" {
		return fmt.Sprint(res, err)
	}
	_ = res.Body.Close()
	fmt.Fprintln(conn, "hello")
	line, _ := reader.ReadString('\n')
	return line
}
