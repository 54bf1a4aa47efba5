package durable

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// slowKind is saved every 10 s. Its first saves are slow.
type slowKind struct {
	fileKind
	slow, saves int
}

func (k *slowKind) Describe() Description {
	return Description{Name: "facts", SaveEvery: 10 * time.Second}
}

func (k *slowKind) Save(bool) error {
	k.saves++
	if k.saves <= k.slow {
		time.Sleep(5 * time.Second)
	}
	return nil
}

func TestOnlySavesThatAreAlwaysSlowBecomeRare(t *testing.T) {
	for _, tc := range []struct {
		name              string
		slow, least, most int
	}{
		{"a disk that hangs once", 1, 20, 24},
		{"large state", 100, 1, 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := New(Config{Node: "a", Log: discard, View: func() View { return View{} }, Send: func(string, []byte) {}})
				kind := &slowKind{slow: tc.slow}
				d.Load(kind)
				ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
				defer cancel()
				d.keepSaving(ctx, 0)
				if kind.saves < tc.least || kind.saves > tc.most {
					t.Errorf("%d saves in four minutes, want %d to %d", kind.saves, tc.least, tc.most)
				}
			})
		})
	}
}
