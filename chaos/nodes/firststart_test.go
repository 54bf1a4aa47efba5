package nodes

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

// alarmLog records the level of each line about the alarm regrouped, and the message of each error.
type alarmLog struct {
	slog.Handler
	mu        sync.Mutex
	regrouped []slog.Level
	errors    []string
}

func (l *alarmLog) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (l *alarmLog) WithAttrs([]slog.Attr) slog.Handler               { return l }

func (l *alarmLog) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.Level >= slog.LevelError {
		l.errors = append(l.errors, r.Message)
	}
	for a := range r.Attrs {
		if a.Key == "kind" && a.Value.String() == string(api.AlarmRegrouped) {
			l.regrouped = append(l.regrouped, r.Level)
		}
	}
	return nil
}

// take returns and clears what has been recorded.
func (l *alarmLog) take() (regrouped []slog.Level, errors []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	regrouped, errors = l.regrouped, l.errors
	l.regrouped, l.errors = nil, nil
	return regrouped, errors
}

func TestAFirstStartWithRegroupLogsOneWarningAndALostMajorityLogsErrors(t *testing.T) {
	plan, root := &Plan{Setup: history.Setup{Nodes: 2}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		log := &alarmLog{Handler: slog.DiscardHandler}
		s := &survivors{fleet: &fleet{virtual: newVirtual(t, plan, root, log)}}
		defer s.close()
		s.start(autoRegroup + oneBudget)
		time.Sleep(70 * time.Second) // other alarms are logged again after a minute
		if got, errors := log.take(); !slices.Equal(got, []slog.Level{slog.LevelWarn, slog.LevelWarn}) || errors != nil {
			t.Errorf("two nodes log the alarm as %v, and the errors %q; want one warning each, and no error", got, errors)
		}

		s.Kill(nodeA)
		time.Sleep(90 * time.Second)
		if got, _ := log.take(); !slices.Equal(got, []slog.Level{slog.LevelError, slog.LevelError}) {
			t.Errorf("the survivor logs the alarm as %v, want an error each minute", got)
		}
	})
}
