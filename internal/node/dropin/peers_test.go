package dropin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func at(hosts ...string) (addrs []netip.AddrPort) {
	for _, host := range hosts {
		addrs = append(addrs, netip.AddrPortFrom(netip.MustParseAddr(host), 7946))
	}
	return addrs
}

func TestASplitIsReportedUnlessAllDiscoveredReplicasRespond(t *testing.T) {
	const me, b, c = "10.0.0.1", "10.0.0.2", "10.0.0.3"
	for _, row := range []struct {
		name             string
		found, connected []netip.AddrPort
		err              error
		live             int
		want             string
	}{
		{"the only one", at(me), nil, nil, 1, "<nil>"},
		{"all connected", at(me, b, c, b), at(b, c), nil, 3, "<nil>"},
		{"two addresses each", at(me, b, "fd00::1", "fd00::2"), at(b), nil, 2, "<nil>"},
		{"connected, and found by their other addresses", at("fd00::1", "fd00::2"), at(b), nil, 2, "<nil>"},
		{"cut off, and found by their other addresses", at("fd00::1", "fd00::2"), nil, nil, 1, "1 of 2 replicas are connected"},
		{"connected through a load balancer", at("10.96.0.9"), at(b), nil, 2, "<nil>"},
		{"DNS fails after they connected", nil, at(b), errors.New("timeout"), 2, "<nil>"},
		{"DNS fails", nil, nil, errors.New("timeout"), 1, "cannot look for others: timeout"},
		{"one is cut off", at(b, c), at(b), nil, 2, "2 of 3 replicas are connected; missing: [10.0.0.3:7946]"},
		{"another workload looks alike", at(me, b), at(b), lookalikeError{"green", at(c)[0]}, 2, `10.0.0.3 belongs to "green"`},
		{"and has joined", at(me), at(c), lookalikeError{"green", at(c)[0]}, 2, "<nil>"},
		{"only TCP passes", at(me, b), at(b), nil, 1, "only 1 of 2 replicas answer by UDP"},
	} {
		if got := fmt.Sprint(diagnoseSplit(row.found, row.err, clusterView{at(me)[0], row.connected, row.live})); !strings.Contains(got, row.want) {
			t.Errorf("%s: got %s, want %s", row.name, got, row.want)
		}
	}
}

func TestAReplicaThatStartsIsUnreadyForAWhileIfOthersMayHaveCounts(t *testing.T) {
	self := at("10.0.0.1")
	for _, row := range []struct {
		name    string
		found   []netip.AddrPort
		err     error
		members int
		waits   bool
	}{
		{"the only one", self, nil, 1, false},
		{"another is not connected", at("10.0.0.1", "10.0.0.2"), nil, 1, true},
		{"another is connected after the discovery", at("10.0.0.1", "10.0.0.2"), nil, 2, false},
		{"the look fails", nil, errors.New("timeout"), 1, true},
		{"it has no way to look", nil, permanentError{errors.New("no token")}, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newPeerWatch(func(context.Context) ([]netip.AddrPort, error) { return row.found, row.err })
			go w.run(t.Context(), slog.New(slog.DiscardHandler), func() clusterView { return clusterView{Self: self[0], Live: 1} })
			time.Sleep(maxStartupWait - time.Second)
			if now, alone := w.unreadyReason(row.members), w.unreadyReason(1); (now != "") != row.waits || alone != now {
				t.Errorf("%s: got %q, and %q once it is alone", row.name, now, alone)
			}
			time.Sleep(time.Second)
			if w.unreadyReason(1) != "" {
				t.Errorf("%s: it waits for too long", row.name)
			}
		})
	}
}

func TestAReplicaThatGivesUpItsSearchRaisesTheAlarmAsItBecomesReady(t *testing.T) {
	both := at("10.0.0.1", "10.0.0.2")
	for name, find := range map[string]peerFinder{
		"DNS fails": func(context.Context) ([]netip.AddrPort, error) { return nil, errors.New("no such host") },
		"DNS hangs": func(ctx context.Context) ([]netip.AddrPort, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
		"a peer does not respond": func(context.Context) ([]netip.AddrPort, error) { return both, nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newPeerWatch(find)
			go w.run(t.Context(), slog.New(slog.DiscardHandler), func() clusterView { return clusterView{Self: both[0], Live: 1} })
			for i := range 30 {
				synctest.Wait()
				if ready, alarm := w.unreadyReason(1) == "", !w.splitReason().IsZero(); ready != alarm {
					t.Fatalf("%s: after %d s, ready: %v, alarm: %v", name, i, ready, alarm)
				}
				time.Sleep(time.Second)
			}
		})
	}
}

func TestAReplicaThatStartsLaterGetsItsGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, began := at("10.0.0.1", "10.0.0.2", "10.0.0.3"), time.Now()
		w := newPeerWatch(func(context.Context) ([]netip.AddrPort, error) {
			if time.Since(began) < time.Minute {
				return all[:2], nil
			}
			return all, nil
		})
		w.outOfService = func(context.Context, []netip.Addr) []netip.Addr { return []netip.Addr{all[1].Addr()} }
		go w.run(t.Context(), slog.New(slog.DiscardHandler), func() clusterView { return clusterView{Self: all[0], Live: 1} })
		time.Sleep(time.Minute + missingGrace - time.Second)
		if why := w.splitReason(); !why.IsZero() {
			t.Errorf("the alarm is %q", why)
		}
	})
}

type lines struct{ atomic.Int64 }

func (l *lines) Write(line []byte) (int, error) { l.Add(1); return len(line), nil }

func TestAPersistentSplitIsLoggedEveryMinute(t *testing.T) {
	for _, row := range []struct {
		err    error
		atOnce int64
	}{{errors.New("no such host"), 0}, {permanentError{errors.New("no token")}, 1}} {
		synctest.Test(t, func(t *testing.T) {
			var healed atomic.Bool
			var log lines
			w := newPeerWatch(func(context.Context) ([]netip.AddrPort, error) {
				if healed.Load() {
					return nil, nil
				}
				return nil, row.err
			})
			go w.run(t.Context(), slog.New(slog.NewTextHandler(&log, nil)), func() clusterView { return clusterView{Live: 1} })
			after := func(d time.Duration, apart bool, lines int64) {
				t.Helper()
				time.Sleep(d)
				if strings.HasSuffix(w.splitReason().String(), row.err.Error()) != apart || log.Load() != lines {
					t.Errorf("%v: apart %q after %d lines, want %v after %d", row.err, w.splitReason().String(), log.Load(), apart, lines)
				}
			}
			after(maxStartupWait-time.Second, row.atOnce == 1, row.atOnce)
			after(2*time.Second, true, 1)
			after(time.Minute, true, 2)
			healed.Store(true)
			after(discoveryInterval, false, 3)
		})
	}
}

func TestAReplicaThatIsKnownToBeOutOfServiceRaisesNoAlarm(t *testing.T) {
	const never = time.Hour
	for _, row := range []struct {
		name string
		// lost is when the replica stops responding, out is when Kubernetes marks it out of
		// service, and want is when the alarm is expected.
		lost, out, want time.Duration
	}{
		{"it was terminating before this one started", 0, 0, never},
		{"its machine is lost", time.Minute, time.Minute + 55*time.Second, never},
		{"it is ready, and was never connected", 0, never, maxStartupWait},
		{"it is ready, and cut off", time.Minute, never, time.Minute + lostGrace},
	} {
		synctest.Test(t, func(t *testing.T) {
			both, began := at("10.0.0.1", "10.0.0.2"), time.Now()
			w := newPeerWatch(func(context.Context) ([]netip.AddrPort, error) { return both, nil })
			w.outOfService = func(_ context.Context, addrs []netip.Addr) []netip.Addr {
				if time.Since(began) < row.out {
					return nil
				}
				return addrs
			}
			go w.run(t.Context(), slog.New(slog.DiscardHandler), func() clusterView {
				if time.Since(began) < row.lost {
					return clusterView{both[0], both[1:], 2}
				}
				return clusterView{Self: both[0], Live: 1}
			})
			for synctest.Wait(); w.splitReason().String() == "" && time.Since(began) < never; synctest.Wait() {
				time.Sleep(discoveryInterval)
			}
			if got := time.Since(began); got != row.want {
				t.Errorf("%s: after %v the alarm is %q, want it after %v", row.name, got, w.splitReason().String(), row.want)
			}
		})
	}
}
