package frontend

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	endpointpb "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoverypb "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protojson"
)

var servers = []weightedServer{{"a", "127.0.0.1:80", 0.9999}, {"b", "[::1]:443", 0.0001}, {"c", "127.0.0.3:80", 0}}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestEnvoysOwnTypesAcceptTheFile(t *testing.T) {
	e := envoyWeights{File: filepath.Join(t.TempDir(), "site.json"), Cluster: "site"}
	must(t, e.Apply(t.Context(), servers))
	text, _ := os.ReadFile(e.File)
	var response discoverypb.DiscoveryResponse
	var assignment endpointpb.ClusterLoadAssignment
	must(t, protojson.Unmarshal(text, &response))
	must(t, response.Resources[0].UnmarshalTo(&assignment))
	must(t, assignment.ValidateAll())
	got := assignment.ClusterName
	for _, e := range assignment.Endpoints[0].LbEndpoints {
		at := e.GetEndpoint().Address.GetSocketAddress()
		got += fmt.Sprintf(", %s %d %d", at.Address, at.GetPortValue(), e.LoadBalancingWeight.Value)
	}
	if got != "site, 127.0.0.1 80 1000, ::1 443 1" {
		t.Error(got)
	}
	before, _ := os.Stat(e.File)
	must(t, e.Apply(t.Context(), servers))
	if after, _ := os.Stat(e.File); !os.SameFile(before, after) {
		t.Error("the same weights were written again")
	}
}

func TestNginxIsReloadedUntilThatWorksAndThenOnlyForChanges(t *testing.T) {
	dir := t.TempDir()
	token := filepath.Join(dir, "token")
	n := &nginxWeights{File: filepath.Join(dir, "site.conf"), Reload: []string{"rmdir", token}}
	if err := n.Apply(t.Context(), servers); err == nil || !strings.Contains(err.Error(), "fix:") {
		t.Fatal(err)
	}
	must(t, os.Mkdir(token, 0o700))
	must(t, n.Apply(t.Context(), servers))
	must(t, n.Apply(t.Context(), servers))
	if n.Apply(t.Context(), servers[:1]) == nil {
		t.Error("one reload is missing")
	}
}

type recorder struct {
	began time.Time
	calls []string
}

func (r *recorder) Apply(_ context.Context, s []weightedServer) error {
	r.calls = append(r.calls, fmt.Sprint(time.Since(r.began).Round(time.Second), " ", s[0].Weight))
	return nil
}

func TestOnlyALostServerCutsTheIntervalShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, script := &recorder{began: time.Now()}, [][]float64{nil, {0.5, 0.5}, {0.7, 0.3}, {1, 0}, {0, 0}, {0.6, 0.4}}
		e := &weightExporter{Proxy: r, Servers: make([]weightedServer, 2), Interval: 10 * time.Second, Weights: func() []float64 {
			return script[min(int(time.Since(r.began)/time.Second), len(script)-1)]
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		e.Run(ctx)
		if strings.Join(r.calls, ", ") != "1s 0.5, 3s 1, 13s 0.6" {
			t.Error(r.calls)
		}
	})
}
