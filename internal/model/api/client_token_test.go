package api

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/authority"
)

func TestATokenGoesOnlyToAServerThatKnowsItOrCouldReadIt(t *testing.T) {
	const overTLS, plain, never = "over TLS", "in plain HTTP", "never"
	for name, tc := range map[string]struct {
		scheme      string
		hasTLS      bool
		unknownUser bool
		want        string
	}{
		"a node":                         {"", true, true, overTLS},
		"a node of this user":            {"", true, false, overTLS},
		"a plain server of this user":    {"", false, false, plain},
		"a plain server of another user": {"", false, true, never},
		"https://":                       {"https://", false, false, never},
		"http://":                        {"http://", false, true, plain},
	} {
		t.Run(name, func(t *testing.T) {
			got := never
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				got = plain
				if r.TLS != nil {
					got = overTLS
				}
			}))
			server.Config.ErrorLog = log.New(io.Discard, "", 0)
			if tc.hasTLS {
				ring := authority.NewRing(func() [][]byte { return [][]byte{authority.TokenKey("secret")} })
				server.Listener = tls.NewListener(server.Listener, &tls.Config{GetCertificate: ring.GetCertificate})
			}
			server.Start()
			defer server.Close()
			cfg := ClientConfig{Address: tc.scheme + server.Listener.Addr().String(), Token: "secret", Timeout: time.Minute}
			if tc.unknownUser {
				cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
					c, err := new(net.Dialer).DialContext(ctx, network, address)
					return struct{ net.Conn }{c}, err // the kernel is not asked about such a connection
				}
			}
			c, err := NewClient(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			err = c.Freeze(t.Context(), true)
			if got != tc.want || errors.Is(err, http.ErrSchemeMismatch) != (tc.want == never) {
				t.Errorf("the token was sent %s (%v), want %s", got, err, tc.want)
			}
		})
	}
}
