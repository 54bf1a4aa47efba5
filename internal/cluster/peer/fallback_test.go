package peer

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestAFallbackUsesTheOldFormatOnlyWhereItMust(t *testing.T) {
	timing := Timing{Timeout: time.Minute, Attempts: 1, Interval: time.Second}
	withPair(t, func(t *testing.T, caller, _ *RPC, network *pipes) {
		f := &Fallback{Method: "echo"}
		f.Send = func(to string, number uint64, _ []byte) { f.Deliver(to, SingleFragment(number, []byte("old"))) }
		for _, c := range []struct {
			peer    string
			refuse  error
			request []byte
			want    string
		}{
			{"current", nil, []byte("new"), "new"},
			{"current", nil, make([]byte, MaxMessage+1), "old"},
			{"older", errors.ErrUnsupported, nil, "old"},
			{"dead", errors.New("connection refused"), nil, ""},
		} {
			network.refuse = c.refuse
			if got, err := f.Call(t.Context(), caller, c.peer, c.request, timing); string(got) != c.want {
				t.Errorf("%d bytes to the %s peer: got %q, %v, want %q", len(c.request), c.peer, got, err, c.want)
			}
		}
	})
}

func TestAFallbackRepeatsRequestsAndMatchesResponses(t *testing.T) {
	type reply struct {
		from           string
		attempt, index int // attempt: the attempt whose request number the reply carries
		data           string
	}
	for _, c := range []struct {
		name      string
		numbering Numbering
		replies   [3][]reply // the replies to each attempt; a response has two fragments
		want      string
		numbers   int
		took      time.Duration
	}{
		{"no answer", NumberPerCall, [3][]reply{}, "", 1, 3 * time.Second},
		{"reordered", NumberPerCall, [3][]reply{{{"b", 0, 1, "2"}, {"b", 0, 1, "2"}, {"b", 0, 0, "1"}}}, "12", 1, 0},
		{"another peer", Unnumbered, [3][]reply{{{"c", 0, 0, "x"}, {"c", 0, 1, "x"}}, {{"b", 1, 0, "1"}, {"b", 1, 1, "2"}}}, "12", 1, time.Second},
		{"attempts do not mix, and a late one counts", NumberPerAttempt, [3][]reply{{{"b", 0, 0, "1"}}, {{"b", 1, 1, "x"}}, {{"b", 0, 1, "2"}}}, "12", 3, 2 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			withPair(t, func(t *testing.T, caller, _ *RPC, network *pipes) {
				network.refuse = errors.ErrUnsupported
				f, start := &Fallback{Numbering: c.numbering}, time.Now()
				var numbers []uint64
				f.Send = func(_ string, number uint64, _ []byte) {
					numbers = append(numbers, number)
					for _, r := range c.replies[len(numbers)-1] {
						f.Deliver(r.from, Fragment{numbers[r.attempt], r.index, 2, []byte(r.data)})
					}
				}
				got, err := f.Call(t.Context(), caller, "b", nil, Timing{Timeout: time.Minute, Attempts: 3, Interval: time.Second})
				if string(got) != c.want || (err != nil) != (c.want == "") || time.Since(start) != c.took {
					t.Errorf("got %q, %v after %v, want %q after %v", got, err, time.Since(start), c.want, c.took)
				}
				if distinct := len(slices.Compact(numbers)); distinct != c.numbers || len(f.pending) > 0 {
					t.Errorf("%d numbers were used, want %d; %d are still pending", distinct, c.numbers, len(f.pending))
				}
			})
		})
	}
}
