//go:build linux && frontends

package frontends

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

const (
	galleryHost     = floodedHost + ":8000"
	galleryPictures = 20
	// galleryScript reports to the origin once every picture is shown.
	galleryScript = `<script>setInterval(() => [...document.images].every((i) => i.naturalWidth) && fetch("whole"), 500)</script>`
)

// gallery is an origin with pages whose pictures no cache may store.
type gallery struct {
	tag   string   // the guide's line for a cached page
	whole sync.Map // the paths of the pages that have reported
}

func (g *gallery) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	page, name := path.Split(r.URL.Path)
	w.Header().Set("Cache-Control", "no-store")
	switch name {
	case "whole":
		g.whole.Store(page, true)
	case "picture":
		w.Header().Set("Content-Type", "image/svg+xml")
		fmt.Fprint(w, `<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"/>`)
	case "":
		text := "<!doctype html>"
		if page == "/cached/" {
			w.Header().Set("Cache-Control", "max-age=3600")
			text += g.tag
		}
		for i := range galleryPictures {
			text += fmt.Sprintf(`<img src="picture?%d">`, i)
		}
		fmt.Fprint(w, text, galleryScript)
	}
}

// floodUntilRefused sends a domain five times its cap until the test ends, and returns once most of that is refused.
func (m *machine) floodUntilRefused(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	var sending sync.WaitGroup
	t.Cleanup(func() {
		stop()
		sending.Wait()
	})
	var refused atomic.Int64
	sending.Go(func() {
		rig.Every(ctx, time.Second/(5*cacheLimit), func() error {
			sending.Go(func() {
				if m.send(m.cluster.origin.expect(visitorOf(galleryHost, "X-Forwarded-For: 203.0.113.1"))) == http.StatusTooManyRequests {
					refused.Add(1)
				}
			})
			return nil
		})
	})
	must(t, m.node.Await(t.Context(), "refusals", func() bool { return refused.Load() > 10*cacheLimit }))
}

// open starts a browser without cookies, which resolves only the names of these tests.
func (m *machine) open(t *testing.T, url string) *rig.Process {
	profile, err := os.MkdirTemp(m.Dir, "profile")
	must(t, err)
	return m.Start(t, operator.Program(t, "chromium"), "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking",
		"--disable-component-update", "--no-proxy-server", "--host-resolver-rules=MAP *.example 127.0.0.1, MAP * ~NOTFOUND",
		"--user-data-dir="+profile, "--remote-debugging-port=0", url)
}

// The names are TestChromiumLoadsPagesWholeBehindACacheInAFlood/CACHE.
func TestChromiumLoadsPagesWholeBehindACacheInAFlood(t *testing.T) {
	shared := newComputer(t)
	for _, f := range caches(cacheSetup{}) {
		t.Run(f.name, func(t *testing.T) {
			c := startCluster(t, shared, f, 3, policy{limit: cacheLimit, domains: fmt.Sprintf("%s,%d/s\n", floodedHost, cacheLimit)})
			m, site := c.machines[0], &gallery{tag: codeAfter(t, cachesGuide, "To load them anyway, add")[0]}
			m.origin.Close()
			m.Serve(t, originAddress, site)
			m.fetch(t, visitorOf(galleryHost), "/cached/")
			m.floodUntilRefused(t)
			for _, page := range []string{"/uncached/", "/cached/"} {
				browser := m.open(t, "http://"+galleryHost+page)
				must(t, browser.Await(t.Context(), "all pictures of "+page, func() bool {
					_, whole := site.whole.Load(page)
					return whole
				}))
				fleet.KillGroup(browser)
			}
		})
	}
}
