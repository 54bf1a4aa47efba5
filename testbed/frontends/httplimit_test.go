//go:build linux && frontends

package frontends

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/internal/admin/scaffold"
)

// applicationVariable makes the test's executable run as an application that embeds the named node.
const applicationVariable = "FRONTENDS_APPLICATION"

// runApplication serves the site behind httplimit. It obeys --bootstrap, SIGHUP and SIGTERM as subak run does.
func runApplication(args []string) error {
	ctx := context.Background()
	options := subak.Options{Node: os.Getenv(applicationVariable), Log: slog.Default()}
	if slices.Contains(args, "--bootstrap") {
		options.BootstrapFile = "bootstrap"
		if err := os.WriteFile(options.BootstrapFile, []byte("true"), 0o600); err != nil {
			return err
		}
	}
	node, err := subak.Open(ctx, subak.File(scaffold.SharedFile), options)
	if err != nil {
		return err
	}
	return errors.Join(serveApplication(ctx, node), node.Close(ctx))
}

func serveApplication(ctx context.Context, node *subak.Node) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGTERM)
	if err := node.WaitReady(ctx); err != nil {
		return err
	}
	classify := func(r *http.Request) (*limit.Class, limit.Call) {
		class, _ := node.Class(budgetName, cmp.Or(r.Header.Get(classHeader), "default")) // an unknown class gets 403
		return class, limit.Call{Tenant: r.Header.Get(tenantHeader)}
	}
	limited, err := httplimit.New(httplimit.Config{Classify: classify, Keys: node.Keys()})
	if err != nil {
		return err
	}
	toOrigin := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: originAddress})
	server := &http.Server{Addr: siteAddress, Handler: limited(toOrigin)}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	for {
		select {
		case err := <-failed:
			return err
		case received := <-signals:
			if received == syscall.SIGTERM {
				return server.Shutdown(ctx)
			}
			node.Reload()
		}
	}
}
