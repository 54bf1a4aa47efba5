package frontends

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/subak-io/subak/testbed/peers/measure"
)

// These cases measure what it costs nginx to decide where requests leave for the origin.

const (
	nginxCacheZone = "proxy_cache_path cache keys_zone=site:1m;\n"
	nginxCache     = "proxy_cache site; proxy_cache_valid 200 1h;\n"
	nginxEntrance  = "server { listen SITE; server_rewrite_by_lua_block { package.loaded.subak.limit() }\nlocation / { " + nginxForward + " } }"
)

func (b *Bench) cacheHits() measure.Case {
	const id = "placement/hits"
	withoutSubak := func(ctx context.Context, r *harness) (server, error) {
		return nginx.start(ctx, r, nginxCacheZone+"server { listen SITE; location / { "+nginxCache+nginxForward+" } }", nil)
	}
	return b.frontendCase(id, fmt.Sprintf("nginx: one small GET from its cache, %d connections", httpConns), proxyTarget(), []measure.Expectation{
		reportOnly(atLeast(id, "cache hits/s beside the same nginx without Subak", 0, 1, 0.98)),
	}, contender{"with Subak", nginxWithSecondServer(nginxCache)}, contender{"without Subak", withoutSubak})
}

func (b *Bench) placements() measure.Case {
	const id = "placement/forwarded"
	atEntrance := func(ctx context.Context, r *harness) (server, error) {
		node, err := nginx.startQuotaNode(ctx, r)
		if err != nil {
			return server{}, err
		}
		text, _, err := node.snippet()
		if err != nil {
			return server{}, err
		}
		return nginx.start(ctx, r, text+nginxEntrance, &node.server)
	}
	return b.frontendCase(id, fmt.Sprintf("nginx: one small GET to a backend, %d connections", httpConns), proxyTarget(), []measure.Expectation{
		reportOnly(atLeast(id, "requests/s through a named location, beside a decision at the entrance", 0, 1, 0.8)),
		reportOnly(atLeast(id+"-behind", "the same through a second server", 2, 1, 0.8)),
	}, contender{"named location", nginx.withQuotas}, contender{"entrance", atEntrance}, contender{"second server", nginxWithSecondServer("")})
}

// nginxWithSecondServer follows subak snippet nginx --behind-cache, for a site's location with the given directives.
func nginxWithSecondServer(directives string) func(context.Context, *harness) (server, error) {
	return func(ctx context.Context, r *harness) (server, error) {
		node, err := nginx.startQuotaNode(ctx, r)
		if err != nil {
			return server{}, err
		}
		text, _, err1 := node.snippet()
		second, added, err2 := node.snippet("--behind-cache")
		file := filepath.Join(r.rig.Dir, "behind.conf")
		if err := errors.Join(err1, err2, os.WriteFile(file, []byte(second), 0o600)); err != nil {
			return server{}, err
		}
		added = strings.NewReplacer("snippets/subak.conf", file, "/run/", r.rig.Dir+"/", "127.0.0.1:9000", "origin").Replace(added)
		secondServer, location, _ := strings.Cut(added, "\n}\n")
		site := "server { listen SITE; location / { " + directives + location + "} }"
		return nginx.start(ctx, r, text+nginxCacheZone+secondServer+"\n}\n"+site, &node.server)
	}
}
