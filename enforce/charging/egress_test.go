package charging

import (
	"context"
	"errors"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/queue"
)

// bufferBytes is the largest piece that the proxy passes to a pacer.
const bufferBytes = 32 << 10

// paced returns a pacer for a one-class byte budget with the given rate in bytes per second. It
// must run in a synctest bubble, whose fake time serves as the limiter's clock.
func paced(rate int64) (*pacer, *enforce.Limiter) {
	begin := time.Now()
	now := func() int64 { return int64(time.Since(begin)) }
	lim := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, now())
	setRate(lim, now(), rate)
	return New(now, nil).newPacer(&Class{limiter: lim}, enforce.Request{}), lim
}

// another returns a pacer for another response of p's class.
func (p *pacer) another(lim *enforce.Limiter) *pacer {
	return p.shared.newPacer(&Class{limiter: lim}, enforce.Request{})
}

func (p *pacer) now() int64 { return p.shared.now() }

func setRate(lim *enforce.Limiter, now, rate int64) {
	r := allocator.Rate(rate) * allocator.Unit
	lim.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r}}})
}

// sent is a piece that was paid for.
type sent struct {
	at    int64
	bytes int
}

// wantBound fails if more than rate*w + rate*burst went out in any window of w.
func wantBound(t *rapid.T, log []sent, rate int64) {
	for i := range log {
		sum := int64(0)
		for j := i; j < len(log); j++ {
			sum += int64(log[j].bytes)
			window := log[j].at - log[i].at
			if allowed := rate + rate*window/int64(time.Second) + 1; sum > allowed {
				t.Fatalf("%d bytes within %v, at %d/s allowed %d", sum, time.Duration(window), rate, allowed)
			}
		}
	}
}

func TestPacedStreamsUseTheirBudgetFullyWithoutExceedingIt(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		rate := rapid.Int64Range(1, 200_000).Draw(rt, "rate")
		streams := rapid.IntRange(1, 8).Draw(rt, "streams")
		synctest.Test(t, func(t *testing.T) {
			p, lim := paced(rate)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			logs := make(chan []sent, streams)
			for range streams {
				go func() {
					var log []sent
					p := p.another(lim)
					for {
						n, err := p.Take(ctx, bufferBytes, 0)
						if err != nil {
							break
						}
						log = append(log, sent{p.now(), n})
					}
					logs <- log
				}()
			}
			var all []sent
			total, least := int64(0), int64(math.MaxInt64)
			for range streams {
				log := <-logs
				mine := int64(0)
				for _, s := range log {
					mine += int64(s.bytes)
				}
				total, least = total+mine, min(least, mine)
				all = append(all, log...)
			}
			sortByTime(all)
			wantBound(rt, all, rate)
			if total < 19*rate {
				rt.Fatalf("%d streams sent %d bytes in 20 s at %d/s", streams, total, rate)
			}
			if rate >= 1000 && least < total/int64(4*streams) {
				rt.Fatalf("one of %d streams got %d of %d bytes", streams, least, total)
			}
			counts := make([]enforce.Counts, 1)
			lim.Counts(counts)
			if c := counts[0]; c.Admitted != total || c.Offered != total || c.Refused != 0 {
				rt.Fatalf("counts %+v for %d bytes: want each byte counted once, as admitted", c, total)
			}
		})
	})
}

func sortByTime(log []sent) {
	for i := 1; i < len(log); i++ {
		for j := i; j > 0 && log[j].at < log[j-1].at; j-- {
			log[j], log[j-1] = log[j-1], log[j]
		}
	}
}

func TestAStreamWithinItsBudgetNeitherWaitsNorInflatesDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, lim := paced(1_000_000)
		time.Sleep(time.Second)
		for range 100 {
			if n, err := p.Take(t.Context(), 5000, time.Second); n != 5000 || err != nil {
				t.Fatal(n, err)
			}
			time.Sleep(10 * time.Millisecond)
		}
		counts := make([]enforce.Counts, 1)
		lim.Counts(counts)
		if c := counts[0]; c.Offered != 500_000 || c.Refused != 0 || p.shared.waits.Load() != 0 {
			t.Errorf("counts %+v, %d waits", c, p.shared.waits.Load())
		}
	})
}

func TestAWaitForEgressEndsWithTheStallLimitTheClientOrAShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, lim := paced(0)
		begin := time.Now()
		if _, err := p.Take(t.Context(), 100, 3*time.Second); !errors.Is(err, errEgress) || time.Since(begin) != 3*time.Second {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		counts := make([]enforce.Counts, 1)
		lim.Counts(counts)
		if counts[0].Refused != 100 {
			t.Errorf("counts %+v, want the piece refused once", counts[0])
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := p.Take(ctx, 100, time.Minute); !errors.Is(err, proxy.ErrClient) {
			t.Error(err)
		}
		time.AfterFunc(time.Second, func() { setRate(lim, p.now(), 1000) })
		begin = time.Now()
		if n, err := p.Take(t.Context(), 100, time.Minute); n != 100 || err != nil || time.Since(begin) > 2*time.Second {
			t.Errorf("%d, %v after %v", n, err, time.Since(begin))
		}
	})
}

func TestPiecesAreAPartOfTheBucketButNotNeedlesslySmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, lim := paced(8000)
		for rate, want := range map[int64]int64{80_000: 10_000, 5000: 1024, 400: 100, 3: 1, 0: 1024, 1 << 40: bufferBytes} {
			setRate(lim, p.now(), rate)
			p.cut(p.now(), bufferBytes)
			if p.ticket.Request.Cost != want {
				t.Errorf("at %d/s: %d, want %d", rate, p.ticket.Request.Cost, want)
			}
		}
	})
}

func TestTheBytesOfAllWaitingResponsesAreDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, lim := paced(0)
		var responses sync.WaitGroup
		for range 3 {
			responses.Go(func() { p.another(lim).Take(t.Context(), bufferBytes, time.Second) })
		}
		time.Sleep(100 * time.Millisecond)
		if got := lim.Awaited(p.now(), 0).Units; got != 3*bufferBytes {
			t.Errorf("%d bytes are demand, want %d", got, 3*bufferBytes)
		}
		responses.Wait()
	})
}

func TestAFullQueueCutsNoResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, lim := paced(0)
		var responses sync.WaitGroup
		for range queue.MaxWaiters + 10 {
			responses.Go(func() {
				if n, err := p.another(lim).Take(t.Context(), 10, 0); n != 10 || err != nil {
					t.Error(n, err)
				}
			})
		}
		time.Sleep(200 * time.Millisecond)
		setRate(lim, p.now(), 1_000_000)
		responses.Wait()
	})
}

func TestAStreamContinuesWithTheSuccessorOfItsLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, lim := paced(8000)
		rate := 8000 * allocator.Unit
		steps := []bucket.Step{{Until: math.MaxInt64, Total: rate, Classes: []allocator.Rate{0, rate}}}
		next := lim.Succeed(p.now(), enforce.LimiterConfig{Classes: 2}, []int{-1, 0}, steps)
		n, err := p.Take(t.Context(), 5000, time.Minute)
		counts := make([]enforce.Counts, 2)
		next.Counts(counts)
		if n != 1024 || err != nil || counts[1].Admitted != 1024 {
			t.Errorf("%d bytes, %v, counts %+v; want 1024 bytes from the second class", n, err, counts)
		}
	})
}
