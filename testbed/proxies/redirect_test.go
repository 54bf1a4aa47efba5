//go:build slow

package proxies

import "testing"

func TestARequestThatNginxRedirectsInternallyPaysOnce(t *testing.T) {
	r := newStage(t)
	text := replaceOnce(t, r.addressed("nginx.conf"), "listen 80;", "listen "+r.site+";")
	text = replaceOnce(t, text, "location @site {", "location @site {\n root "+r.dir+"; try_files $uri /subak.yaml;")
	runNginx(r, "", 1, patient.waits(t, text, "proxy_connect_timeout", "proxy_read_timeout"))
	admitted := func() float64 { return r.metric(`budget_class_admitted_units_total{class="confirmed"}`) }
	before := admitted()
	wantAdmitted(t, send(t, "POST", r.url("/api/x"), ""), "POST ")
	if n := admitted() - before; n != 1 {
		t.Errorf("one request paid %v", n)
	}
	wantRefused(t, send(t, "GET", r.url("/page"), ""), "uncleared")
}
