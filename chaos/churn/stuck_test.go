package churn

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
)

func TestARemovedNameReturnsWithItsClockSetBack(t *testing.T) {
	w := newWorld(setup(1, 4))
	h := w.Hosts[3]
	h.Kill()
	h.Durable = false
	h.Disk = nil
	h.Wall = time.Hour.Milliseconds()
	h.Start(false)
	w.expect(t, "all have their bases", time.Minute, w.settled)
	h.Kill()
	w.expect(t, "it is removed", time.Minute, w.settled)
	w.add(1)
	w.expect(t, "a later epoch does not name it", time.Minute, w.settled)
	h.Wall -= (10 * time.Minute).Milliseconds()
	h.Start(false)
	w.expect(t, "it is a member again", 20*time.Second, w.settled)
}

func TestATrialLastsAsLongAsTheProcessThatStartedIt(t *testing.T) {
	w := newWorld(setup(1, 3))
	w.expect(t, "all have their bases", time.Minute, w.settled)
	editor, other := w.Hosts[0], w.Hosts[2]
	if err := w.edit(editor, core.Change{Canary: w.Hosts[1].Name}, setLimit(limit/2)); err != nil {
		t.Fatal(err)
	}
	onTrial := func() bool { return other.Core.Progress(other.Reading()).Canary != "" }
	w.Run(time.Minute)
	if !onTrial() {
		t.Fatal("the members ended a trial although the process that started it still runs")
	}
	editor.Kill()
	editor.Start(false)
	w.expect(t, "the trial is abandoned", 20*time.Second, func() bool { return !onTrial() && w.settled() })
}
