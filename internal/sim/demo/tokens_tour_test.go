package demo

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

func TestARealNodeKeepsTheClaimsOfTheTour(t *testing.T) {
	ports, err := rig.FreePorts("127.0.0.1", 2)
	if err != nil {
		t.Fatal(err)
	}
	admin, err := api.NewClient(api.ClientConfig{Address: ports[1], Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	tour := Tour{
		Gateways: []string{ports[0], ports[0], ports[0]}, Say: t.Logf, Rand: rand.New(rand.NewPCG(1, 0)),
		Bill: func(ctx context.Context) (api.Usage, error) { return admin.Usage(ctx, "") },
	}
	var addresses [2]string
	for i := range addresses {
		tour.Deployments[i] = provider.New(provider.Limits{Tokens: TokensPerMinute})
		server := httptest.NewServer(tour.Deployments[i])
		defer server.Close()
		addresses[i] = server.Listener.Addr().String()
	}
	teams, key := filepath.Join(t.TempDir(), "teams"), filepath.Join(t.TempDir(), "key")
	os.WriteFile(teams, []byte(TeamKeys()), 0o600)
	os.WriteFile(key, []byte(rig.NewKey()), 0o600)
	single := "cluster: {name: c, single: true}\nnode: {name: a}\nnodes: [{name: a}]\ngossip: {listen: 127.0.0.1:0}\nadmin: {listen: " + ports[1] + "}\n"
	file := filepath.Join(t.TempDir(), "subak.yaml")
	os.WriteFile(file, []byte(single+Gateway(ports[0], teams, key, addresses)), 0o600)
	node, err := subak.Open(t.Context(), subak.File(file), subak.Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close(context.Background())
	month := time.Now().UTC().Month()
	bill, claims, err := tour.Run(t.Context())
	if time.Now().UTC().Month() != month {
		return // the month has rolled over, which resets the limit and the bill
	}
	if err != nil || len(bill.Lines) != Regions+1 || !report.Conclude(io.Discard, "", claims) {
		t.Errorf("%v\n%+v\n%s", err, bill, report.Claims(claims))
	}
}
