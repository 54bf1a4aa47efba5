package nodes

import (
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

func TestANodeThatHasNotJoinedItsClusterCallsNoBillComplete(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 3, Auto: true, Mode: history.Refuse}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := newVirtual(t, plan, root, slog.DiscardHandler)
		defer cluster.close()
		const key = `"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="`
		cluster.Start(1, plan.config([]string{key}, cluster.ServeBackend(http.NotFoundHandler()), false))
		var usage api.Usage
		if _, err := (&operator{cluster: cluster}).call(1, api.UsagePath, nil, &usage); err != nil {
			t.Fatal(err)
		}
		if usage.Complete || usage.Tenants != nil && usage.Tenants.Complete {
			t.Errorf("a node without peers or configuration answers %+v", usage)
		}
	})
}
