package adapt

import (
	"strconv"
	"testing"
	"time"
)

// lowestBeforeAWindow simulates 50 requests per second from many users, under a limit of 100/s with
// a burst of one second, and returns the lowest factor. The origin accepts 20 requests in each
// one-second window. start and phase shift the traffic and the windows.
func lowestBeforeAWindow(start, phase time.Duration) (lowest int64) {
	const gap, tick, perWindow = 20 * time.Millisecond, 200 * time.Millisecond, 20
	o := NewObserver(false)
	f, set := NewFollower(0, 1, o), Settings{Limit: 100 * One, Written: 100 * One}
	rate, tokens, used := set.Limit, set.Limit, map[time.Duration]int{}
	lowest = One
	for now := gap; now < start+15*time.Second; now += gap {
		if tokens = min(tokens+rate/int64(time.Second/gap), rate); now >= start && tokens >= One {
			tokens -= One
			user := Request{Tenant: strconv.Itoa(int(now/gap) % 100)}
			out, window := Outcome{Verdict: Served, Latency: time.Millisecond, Scope: user.Scope(), Began: o.Begin()}, (now+phase)/time.Second
			if used[window]++; used[window] > perWindow {
				out.Verdict, out.OverQuota = Throttled, true
			}
			o.End(out)
		}
		if now%tick == 0 {
			factor := f.Tick(int64(now), set).Factor
			rate, lowest = Scale(set.Limit, factor), min(lowest, factor)
		}
	}
	return lowest
}

func TestAWindowThatWasSpentBeforeACutDoesNotCauseASecondCut(t *testing.T) {
	for start := 3 * time.Second; start < 4*time.Second; start += 200 * time.Millisecond {
		for phase := time.Duration(0); phase < time.Second; phase += 100 * time.Millisecond {
			if lowest := lowestBeforeAWindow(start, phase); lowest < 17*percent || lowest > 23*percent {
				t.Errorf("from %v on, with windows shifted by %v: the lowest factor is %d, want about %d", start, phase, lowest, 20*percent)
			}
		}
	}
}
