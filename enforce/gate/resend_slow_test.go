//go:build slow

package gate_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
)

func TestEveryPostReachesARealNginxOnceThoughItEndsConnections(t *testing.T) {
	const clients, each = 8, 40
	bodyOf := func(path string) string {
		if strings.HasSuffix(path, "/7") {
			return strings.Repeat(path, 3<<20/len(path)) // larger than the replay buffer
		}
		if strings.HasSuffix(path, "1") || strings.HasSuffix(path, "4") {
			return ""
		}
		return strings.Repeat(path, 500)
	}
	var seen sync.Map
	nginx := nginxBefore(t, origin(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, twice := seen.LoadOrStore(r.URL.Path, true); twice || string(body) != bodyOf(r.URL.Path) {
			t.Errorf("%s: seen before: %v; %d bytes", r.URL.Path, twice, len(body))
		}
	}))
	deps := newFixture(t, 1e4, 1e4).deps()
	deps.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	g, err := gate.New(gate.Config{Backends: to(nginx), OnUnknown: gate.UnknownAllow}, deps)
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	u := serve(t, g)
	var failed atomic.Int64
	var all sync.WaitGroup
	for c := range clients {
		client := plainClient(t, 1+c%2)
		all.Go(func() {
			for i := range each {
				path := fmt.Sprintf("/%d/%d", c, i)
				var body io.Reader = strings.NewReader(bodyOf(path))
				if i%3 == 0 {
					body = io.MultiReader(body) // of unknown length
				}
				if post(client, u.String()+path, body) != http.StatusOK {
					failed.Add(1)
				}
			}
		})
	}
	all.Wait()
	if n := failed.Load(); n > 0 {
		t.Fatalf("%d of %d failed", n, clients*each)
	}
	if metric(t, collector(g), "budget_gate_resends_total") == 0 {
		t.Error("nginx turned no request away")
	}
}

func TestKeptBodiesStayWithinTheirBoundAndAreFreed(t *testing.T) {
	const requests, size = 24, 2<<20 - 1
	var arrived atomic.Int64
	answer := make(chan struct{})
	backend := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n != size {
			t.Errorf("a body of %d bytes", n)
		}
		arrived.Add(1)
		select {
		case <-answer:
		case <-t.Context().Done():
		}
	}))
	backend.Scheme = "h2c"
	g := newFixture(t, 100, 100).gate(gate.Config{Backends: to(backend)})
	u, client, body := serve(t, g), plainClient(t, 1), make([]byte, size)
	var all sync.WaitGroup
	for range requests {
		all.Go(func() { post(client, u.String(), bytes.NewReader(body)) })
	}
	kept := func() float64 { return metric(t, collector(g), "budget_gate_kept_body_bytes") }
	eventually(t, "all bodies", func() bool { return arrived.Load() == requests })
	if got := kept(); got < size || got > 32<<20 {
		t.Errorf("%v bytes are kept", got)
	}
	close(answer)
	all.Wait()
	eventually(t, "the memory", func() bool { return kept() == 0 })
}

// nginxBefore runs nginx with HTTP/2 in front of an origin. It ends each connection after ten requests.
func nginxBefore(t *testing.T, origin *url.URL) *url.URL {
	program, err := exec.LookPath("nginx")
	if err != nil {
		t.Fatal("needs nginx; make setup installs it")
	}
	dir := t.TempDir()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
	conf := fmt.Sprintf(`daemon off; master_process off; pid pid; error_log stderr error; events {}
http {
  access_log off; client_max_body_size 0; client_body_buffer_size 4m; keepalive_requests 10;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
  server { listen %s http2; location / { proxy_pass %s; } }
}`, ln.Addr(), origin)
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "-e", "stderr", "-p", dir, "-c", "conf")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	eventually(t, "nginx", func() bool {
		c, err := net.Dial("tcp", ln.Addr().String())
		return err == nil && c.Close() == nil
	})
	return &url.URL{Scheme: "h2c", Host: ln.Addr().String()}
}
