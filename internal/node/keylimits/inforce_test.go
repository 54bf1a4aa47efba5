package keylimits

import (
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestTheLimitsInForceOutlastARestartDuringAChange(t *testing.T) {
	deps := Deps{DataDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	allowing := func(units int64) Policy {
		return Policy{Limits: []policy.Limit{{
			Name: "api", Per: []policy.Source{{From: policy.Path}}, Default: policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Hour}}},
		}}}
	}
	low, high := allowing(10), allowing(50)
	before := NewInForce(deps)
	before.Active(low)
	before.Pending(high, nil)

	after := NewInForce(deps)
	if s := after.Pending(high, nil); !reflect.DeepEqual(s.Outgoing, low.Limits) {
		t.Errorf("after the restart, the outgoing limits are %+v", s.Outgoing)
	}
	s := after.Active(high)
	if files, _ := os.ReadDir(deps.DataDir); s.Outgoing != nil || len(files) > 0 {
		t.Errorf("after the change, %+v and the files %v are left", s.Outgoing, files)
	}

	if err := os.WriteFile(filepath.Join(deps.DataDir, inForceFile), []byte(`{"key_limits":[{"na`), 0o600); err != nil {
		t.Fatal(err)
	}
	damaged := NewInForce(deps)
	if s := damaged.Pending(high, nil); !reflect.DeepEqual(s.Limits, high.Limits) || s.Outgoing != nil {
		t.Errorf("with a damaged file, the setting is %+v", s)
	}
	if s := damaged.Pending(high, &low); !reflect.DeepEqual(s.Outgoing, low.Limits) {
		t.Errorf("once a peer has sent the former epoch, the outgoing limits are %+v", s.Outgoing)
	}
}
