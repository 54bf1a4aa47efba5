//go:build slow

package proxies

import (
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestHAProxySurvivesEveryUsualReload(t *testing.T) {
	for _, way := range []string{"-sf", "-x", "-W"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			path, r := program(t, "haproxy"), newStage(t)
			stats := r.dir + "/stats"
			text := replaceOnce(t, haproxyFile(t, r, patient), "global\n", "global\n    stats socket "+stats+" level admin expose-fd listeners\n")
			args := []string{"-db", "-f", r.write("haproxy.cfg", text)}
			if way == "-W" { // master-worker mode, as systemd and the container images use
				args = append(args, "-W")
			}
			old := r.startProxy(path, args...)
			kept := &http.Client{Transport: &http.Transport{}}
			defer kept.CloseIdleConnections()
			limited := func() {
				t.Helper()
				a, err := request(kept, "POST", r.url("/page"), "x")
				if err != nil {
					t.Fatalf("%v; HAProxy said:\n%s", err, old.Last(20))
				}
				wantRefused(t, a, "uncleared")
			}
			limited()
			switch way {
			case "-W":
				var sent time.Time
				r.until(old, "the reload", func() bool {
					if time.Since(sent) > time.Second { // a master that is still starting ignores the signal
						sent = time.Now()
						_ = old.Signal(syscall.SIGUSR2) // the error is ignored, because the wait fails if the process has exited
					}
					return strings.Contains(old.Last(50), "Reloading")
				})
			case "-x":
				r.startProxy(path, append(args, "-x", stats, "-sf", strconv.Itoa(old.PID()))...)
			default:
				r.startProxy(path, append(args, "-sf", strconv.Itoa(old.PID()))...)
			}
			r.until(old, "the soft stop", func() bool { return strings.Contains(old.Last(50), "Proxy web stopped") })
			limited() // served by the old process, on the kept-alive connection
			limited() // served by the new process
			wantAdmitted(t, send(t, "POST", r.url("/api/x"), ""), "POST /api/x ")
			if _, err := old.Ended(); err != nil || strings.Contains(old.Last(50), "Segmentation") {
				t.Errorf("the old process crashed: %v\n%s", err, old.Last(20))
			}
		})
	}
}
