//go:build slow

package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// debianNginx has Debian's layout: the default site, and the user's site, which asks the node.
const debianNginx = `daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    include sites-enabled/*;
    server {
        listen unix:%s;
        location / { auth_request /check; empty_gif; }
        location = /check { internal; proxy_pass http://%s/v1/check; }
    }
}
`

// throughNginx starts nginx in dir, and returns how many of 20 requests pass.
func throughNginx(p *process, dir, socket string) (passed int) {
	nginx := exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "error.log")
	p.must(nginx.Start())
	defer func() { _ = nginx.Process.Kill(); _ = nginx.Wait(); _ = os.Remove(socket) }()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	for range 20 {
		status := p.await(func() string {
			response, err := client.Get("http://shop.example/")
			if err != nil {
				return err.Error()
			}
			defer response.Body.Close()
			return response.Status
		}, `^\d{3}`)
		passed += boolToInt(status[0] == "200")
	}
	return passed
}

func TestRemovingTheDefaultSiteOfNginxBringsItsRequestsToTheNode(t *testing.T) {
	p := launch(t, loneNode+`key_limits: [{name: k, per: {client: true}, limit: 3/hour, burst: 3}]
listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true, refusal_status: 403}, on_unknown: allow}]
`)
	dir, err := os.MkdirTemp("", "nginx") // the path of a socket must be short
	p.must(err)
	defer os.RemoveAll(dir)
	socket, defaultSite := filepath.Join(dir, "http"), filepath.Join(dir, "sites-enabled", "default")
	p.must(os.Mkdir(filepath.Dir(defaultSite), 0o700))
	p.must(os.WriteFile(defaultSite, fmt.Appendf(nil, "server { listen unix:%s default_server; return 200; }", socket), 0o600))
	p.must(os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, debianNginx, socket, p.await(p.log, `listener=edge address=(\S+)`)[1]), 0o600))
	doctor := func() string {
		return strings.Join(strings.Fields(subak(t, nil, "doctor", "-c", p.file, "--node", "ams", "--admin", p.admin).out), " ")
	}

	if passed := throughNginx(p, dir, socket); passed != 20 {
		t.Fatalf("the default site served %d requests", passed)
	}
	p.await(doctor, "warn traffic.*remove /etc/nginx/sites-enabled/default")
	p.must(os.Remove(defaultSite))
	if passed := throughNginx(p, dir, socket); passed != 3 {
		t.Errorf("%d requests passed, want 3", passed)
	}
	p.await(doctor, "ok traffic: requests arrive")
}
