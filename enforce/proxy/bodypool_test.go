package proxy

import (
	"context"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/apierror"
)

// upload is a client that sends a number of bytes, pausing before each step, and then ends or
// stalls. It writes nothing into the buffer, so that gigabytes cost no time.
type upload struct {
	http.ResponseWriter
	left  int64
	pause time.Duration
	stall bool
	cut   chan struct{}
	once  sync.Once
}

func (u *upload) Read(p []byte) (int, error) {
	if u.left == 0 && u.stall {
		<-u.cut
		return 0, os.ErrDeadlineExceeded
	}
	if u.left == 0 {
		return 0, io.EOF
	}
	time.Sleep(u.pause)
	n := min(int64(len(p)), u.left)
	u.left -= n
	return int(n), nil
}

func (u *upload) SetReadDeadline(t time.Time) error {
	if t.Equal(longAgo()) {
		u.once.Do(func() { close(u.cut) })
	}
	return nil
}

func (u *upload) keep(ctx context.Context, p *Proxy, owner string, declared int64) (*Body, *Problem) {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", u)
	r.ContentLength = declared
	return p.Keep(u, r, owner)
}

func sends(bytes int64) *upload {
	return &upload{ResponseWriter: httptest.NewRecorder(), left: bytes, cut: make(chan struct{})}
}

func mustKeep(t *testing.T, p *Proxy, owner string, bytes int64) *Body {
	t.Helper()
	b, problem := sends(bytes).keep(t.Context(), p, owner, bytes)
	if problem != nil {
		t.Fatal(problem)
	}
	return b
}

func newBufferingProxy() *Proxy { return New(Deps{}).Renew(Config{}, slog.New(slog.DiscardHandler)) }

// entries returns the number of queued uploads if waiting is set. Otherwise it returns the number
// of bodies that hold memory plus the number of their owners. It takes the lock, because the pool's
// timer may run at any moment.
func entries(p *Proxy, waiting bool) int {
	p.bodies.mu.Lock()
	defer p.bodies.mu.Unlock()
	if waiting {
		return len(p.bodies.queue)
	}
	return len(p.bodies.byOwner) + len(p.bodies.bodies)
}

func TestUploadsOfAnySizesAllEndWithinTheBound(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			const uploads = 60
			p, random, filled := newBufferingProxy(), rand.New(rand.NewPCG(seed, 1)), make(chan bool, uploads)
			var wg sync.WaitGroup
			for range uploads {
				size := 1 + random.Int64N(BodyMax)>>random.IntN(8)
				u, declared, owner := sends(size), size, strconv.Itoa(random.IntN(3))
				u.pause = time.Duration(random.IntN(1500)) * time.Millisecond
				if random.IntN(3) == 0 {
					declared = -1
				}
				wg.Go(func() {
					b, problem := u.keep(t.Context(), p, owner, declared)
					if problem != nil || int64(len(b.Bytes())) != size || p.KeptBytes() > KeptMax {
						t.Errorf("seed %d: %d of %d bytes, %d in all: %v", seed, len(b.Bytes()), size, p.KeptBytes(), problem)
					}
					filled <- p.KeptBytes() > KeptMax/2
					time.Sleep(u.pause)
					b.Free()
				})
			}
			wg.Wait() // on a deadlock, synctest fails the test or the test times out
			time.Sleep(time.Second)
			full := false
			for range uploads {
				full = <-filled || full
			}
			if !full || p.KeptBytes() != 0 || entries(p, false) != 0 {
				t.Errorf("seed %d: was full %v, and keeps %d bytes at the end", seed, full, p.KeptBytes())
			}
		})
	}
}

func TestSlowUploadsLoseMemoryOnlyWhileOthersWait(t *testing.T) {
	for name, tc := range map[string]struct {
		uploads        int
		declared, sent int64
		within         time.Duration
		ended          bool
	}{
		"promise much and send little": {20, 4 << 20, 20 << 10, slowStep + time.Second, false},
		"send much and stop":           {2, 40 << 20, 39 << 20, stepTimeout + time.Second, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, problems := newBufferingProxy(), make(chan *Problem, tc.uploads)
			var slow []*upload
			for range tc.uploads {
				u := sends(tc.sent)
				u.stall, slow = true, append(slow, u)
				go func() {
					_, problem := u.keep(t.Context(), p, "", tc.declared)
					problems <- problem
				}()
			}
			synctest.Wait()
			began := time.Now()
			mustKeep(t, p, "", 30<<20).Free()
			synctest.Wait()
			if took := time.Since(began); took == 0 || took > tc.within || (len(problems) > 0) != tc.ended || tc.ended && <-problems != errSlow {
				t.Errorf("%s: another upload took %v, and %d of them have ended", name, took, len(problems))
			}
			time.Sleep(time.Hour)
			if !tc.ended && len(problems) > 0 {
				t.Errorf("%s: ended although nobody waits: %v", name, <-problems)
			}
			for _, u := range slow {
				u.SetReadDeadline(longAgo())
			}
		})
	}
}

func TestOneOwnersBodiesKeepNoOtherWaitingAndAClientMayLeaveTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, left := newBufferingProxy(), make(chan *Problem, 1)
		for range (KeptMax - lightReserve) / lightBytes {
			defer mustKeep(t, p, "batch", lightBytes).Free()
		}
		ctx, leave := context.WithCancel(t.Context())
		go func() {
			_, problem := sends(1<<20).keep(ctx, p, "batch", 1<<20)
			left <- problem
		}()
		time.Sleep(time.Hour)
		began := time.Now()
		mustKeep(t, p, "other", 3<<20).Free()
		mustKeep(t, p, "batch", smallBytes).Free()
		if time.Since(began) > 0 || len(left) > 0 {
			t.Errorf("the others waited for %v, and %d of the batch did not", time.Since(began), len(left))
		}
		leave()
		if <-left != ErrLeft || entries(p, true) > 0 {
			t.Error("the client has left, but is still in the queue")
		}
		time.Sleep(reclaimInterval)
	})
}

func TestASentBodyStaysBufferedUntilItsMemoryIsNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newBufferingProxy()
		b := mustKeep(t, p, "", BodyMax)
		sent := &bodyCopy{Body: b, grace: failoverGrace}
		b.current.Store(sent)
		p.bodies.markEvictable(sent, sent.grace)
		began := time.Now()
		defer mustKeep(t, p, "", 20<<20).Free()
		if took := time.Since(began); took < failoverGrace || took > failoverGrace+reclaimInterval || p.bodies.pin(sent) {
			t.Errorf("the next body waited for %v", took)
		}
		sent.total = BodyMax
		if _, err := sent.Read(make([]byte, 1)); err == nil {
			t.Error("a transport can still read what is unmapped")
		}
	})
}

func TestAStreamedBodyBorrowsWithoutTheLockAndWhatItGivesBackServesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = KeptMax - BodyMax
		p := newBufferingProxy()
		p.bodies.mu.Lock()
		all, more := p.bodies.borrow(limit), p.bodies.borrow(1)
		p.bodies.mu.Unlock()
		if !all || more {
			t.Fatalf("lends all: %v, and more: %v", all, more)
		}
		began := time.Now()
		time.AfterFunc(time.Minute, func() { p.bodies.giveBack(limit) })
		mustKeep(t, p, "", BodyMax).Free()
		if took := time.Since(began); took < time.Minute || took > time.Minute+reclaimInterval || p.KeptBytes() != 0 {
			t.Errorf("the upload waited for %v, and %d bytes are left", took, p.KeptBytes())
		}
	})
}

func TestASpliceCorrectsTheLengthOfABodyWithTrailers(t *testing.T) {
	for declared, want := range map[int64]int64{2: 5, -1: -1} {
		x := &outbound{out: &http.Request{ContentLength: declared, Trailer: http.Header{"Sum": nil}}, buffered: &bufferedBody{body: &Body{}}}
		x.body.read.Store(2)
		x.Splice(1, 0, "abc")
		if x.out.ContentLength != want {
			t.Errorf("%d became %d, want %d", declared, x.out.ContentLength, want)
		}
	}
}

func TestABodyAboveTheLimitGets413(t *testing.T) {
	p := newBufferingProxy()
	for _, declared := range []int64{BodyMax + 1, -1} {
		u := sends(BodyMax + 1)
		if _, problem := u.keep(t.Context(), p, "", declared); problem != errAboveBodyMax || declared > 0 && u.left != declared || p.KeptBytes() != 0 {
			t.Errorf("declared %d: %v, with %d bytes unread and %d kept", declared, problem, u.left, p.KeptBytes())
		}
	}
	b, problem := sends(BodyMax).keep(t.Context(), p, "", -1)
	b.Free()
	if problem != nil {
		t.Errorf("at the limit: %v", problem)
	}
}

func TestACopyIsTheBodyWithItsSplice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		data, text := rapid.StringN(1, 20, -1).Draw(t, "data"), rapid.StringN(0, 9, -1).Draw(t, "text")
		at := rapid.IntRange(0, len(data)).Draw(t, "at")
		cut := rapid.IntRange(0, len(data)-at).Draw(t, "cut")
		want := data[:at] + text + data[at+cut:]
		c := &bodyCopy{Body: &Body{pool: &bodyPool{}, data: []byte(data)}, splice: splice{at, cut, text}, total: len(want)}
		c.current.Store(c)
		if err := iotest.TestReader(c, []byte(want)); err != nil {
			t.Fatal(err)
		}
	})
}

// errorEvents takes any data for an error event.
type errorEvents struct{}

func (errorEvents) Scan([]byte, bool) apierror.Progress {
	return apierror.Progress{Began: true, Fault: apierror.ServerFault}
}

func TestTheWaitForAnotherBackendIsNoIdleStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := &attempt{outbound: &outbound{}}
		x.idle, _ = newIdleTimer(t.Context(), time.Second, &x.body)
		defer x.idle.stop()
		s := &eventStream{x: x, events: errorEvents{}, from: strings.NewReader("event: error\n\n")}
		s.withhold(withholdFor)
		failed := s.fault() != apierror.NoFault
		time.Sleep(time.Minute)
		if !failed || x.idle.expired() {
			t.Errorf("failed: %v, cut: %v", failed, x.idle.expired())
		}
	})
}
