package proxy

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/subak-io/subak/internal/base/memnet"
)

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func TestAnHTTP2ConnectionThatAFirewallDropsIsReplaced(t *testing.T) {
	for _, p := range []protocol{overTLS2, overH2C} {
		for _, failover := range []bool{false, true} {
			inBubble(t, fmt.Sprint(p.name, ", failover ", failover), func(t *testing.T) {
				n := newNetwork(t, 10*time.Millisecond)
				n.serve(p, &http.Server{Handler: http.HandlerFunc(readsBody)})
				proxy := n.proxy(p.scheme, backendAddress)
				proxy.pool.Classifier = Classifier{RunsModel: func(*http.Request) bool { return true }, ListsModels: func(*http.Request) bool { return false }}
				h := forwardAll(proxy, Call{Failover: failover})
				fetchStatus(h, "")
				n.dropOpen()
				var clients sync.WaitGroup
				var failed atomic.Int64
				for range 60 {
					clients.Go(func() {
						if fetchStatus(h, "body") != http.StatusOK {
							failed.Add(1)
						}
					})
					<-time.After(time.Second)
				}
				clients.Wait()
				if failed.Load() > 5 || n.http2Dials() != 2 {
					t.Errorf("%d requests failed on %d connections, want at most 5 on 2", failed.Load(), n.http2Dials())
				}
			})
		}
	}
}

func TestProbesLeaveAnHTTP2ConnectionThatAFirewallDrops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		n.serve(overTLS2, &http.Server{Handler: http.HandlerFunc(readsBody)})
		proxy := n.proxy("https", backendAddress)
		go proxy.Watch(t.Context(), Probe{Interval: time.Second, Path: "/", Always: true})
		<-time.After(1500 * time.Millisecond)
		n.dropOpen()
		for second := range 30 {
			<-time.After(time.Second)
			if proxy.pool.backends[0].addresses.state() != inUse {
				t.Fatalf("the backend is ejected after %d s", second)
			}
		}
	})
}

func TestAnIdleHTTP2ConnectionIsReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		n.serve(overTLS2, &http.Server{Handler: http.HandlerFunc(readsBody)})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		for range 10 {
			fetchStatus(h, "body")
			<-time.After(time.Minute)
		}
		if got := n.http2Dials(); got != 1 {
			t.Errorf("%d connections, want 1", got)
		}
	})
}

// By default, a gRPC server closes a connection after three pings within five minutes.
func TestQuietCallsToAGRPCServerLastForHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			<-time.After(50 * time.Second)
			s.SendHeader(nil)
			<-time.After(3 * time.Hour)
			return s.SendMsg(&emptypb.Empty{})
		}))
		go server.Serve(n.listener)
		defer server.Stop()
		listener := memnet.NewListener(memnet.Unlimited)
		front := &http.Server{Handler: forwardAll(n.proxy("h2c", backendAddress), Call{}), Protocols: new(http.Protocols)}
		front.Protocols.SetUnencryptedHTTP2(true)
		go front.Serve(listener)
		defer front.Close()
		client, err := grpc.NewClient("passthrough:///front", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.Dial(ctx, "", "") }))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		var calls sync.WaitGroup
		for i := range 10 {
			calls.Go(func() {
				if err := client.Invoke(t.Context(), "/news/Watch", &emptypb.Empty{}, &emptypb.Empty{}); err != nil {
					t.Errorf("call %d: %v", i, err)
				}
			})
			<-time.After(11 * time.Second)
		}
		calls.Wait()
	})
}

func TestAPostDoesNotMeetAnEncryptedConnectionThatIsClosing(t *testing.T) {
	for _, p := range []protocol{overTLS1, overTLS2, overBoth} {
		inBubble(t, p.name, func(t *testing.T) {
			const idle = 5 * time.Second
			n := newNetwork(t, 40*time.Millisecond)
			n.serve(p, &http.Server{Handler: http.HandlerFunc(readsBody), IdleTimeout: idle})
			h := forwardAll(n.proxy(p.scheme, backendAddress), Call{})
			failed := 0
			for i := range 60 {
				if i%2 == 0 {
					fetchStatus(h, "")
				}
				<-time.After(idle + time.Duration(i-45)*2*time.Millisecond)
				if fetchStatus(h, "body") != http.StatusOK {
					failed++
				}
			}
			if failed > 0 {
				t.Errorf("%d of 60 requests failed", failed)
			}
		})
	}
}

func TestARequestWaitsForAConnectionUnlessAnotherBackendHasOne(t *testing.T) {
	const refusing, dropping = "127.0.0.1:2", "127.0.0.1:3"
	for _, tc := range []struct {
		name     string
		backends []string
		fullFor  time.Duration
		want     int
		within   time.Duration
	}{
		{"a full queue", []string{backendAddress}, 5 * time.Second, 200, 6 * time.Second},
		{"a queue that is full for long", []string{backendAddress}, 55 * time.Second, 200, 56 * time.Second},
		{"beside a backend that refuses", []string{backendAddress, refusing}, 10 * time.Second, 200, 11 * time.Second},
		{"beside a backend that drops", []string{backendAddress, dropping}, 10 * time.Second, 200, 14 * time.Second},
		{"another backend accepts", []string{dropping, backendAddress}, 0, 200, 4 * time.Second},
		{"the only backend drops", []string{dropping}, 0, 502, 64 * time.Second},
		{"the only backend refuses", []string{refusing}, 0, 502, time.Second},
	} {
		inBubble(t, tc.name, func(t *testing.T) {
			n, began := newNetwork(t, 10*time.Millisecond), time.Now()
			n.full = func(to string) bool { return to == dropping || to == backendAddress && time.Since(began) < tc.fullFor }
			n.serve(overTLS1, &http.Server{Handler: http.HandlerFunc(readsBody)})
			if got := fetchStatus(forwardAll(n.proxy("https", tc.backends...), Call{}), "body"); got != tc.want || time.Since(began) > tc.within {
				t.Errorf("%d after %v, want %d within %v", got, time.Since(began), tc.want, tc.within)
			}
		})
	}
}

// A connection in the accept queue is established, but its handshake makes no progress.
func TestARequestWaitsForALateHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		accepting := time.Now().Add(12 * time.Second)
		n.serve(overTLS1, &http.Server{Handler: http.HandlerFunc(readsBody), ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
			<-time.After(time.Until(accepting))
			return ctx
		}})
		if got := fetchStatus(forwardAll(n.proxy("https", backendAddress), Call{}), "body"); got != http.StatusOK {
			t.Errorf("status %d", got)
		}
	})
}

// download is a client that discards a response, after a pause.
type download struct {
	*httptest.ResponseRecorder
	resume time.Time
}

func (d download) Write(p []byte) (int, error) {
	<-time.After(time.Until(d.resume))
	return len(p), nil
}

func servesBytes(size int, sent *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		piece := make([]byte, 16<<10)
		for range size / len(piece) {
			n, _ := w.Write(piece)
			sent.Add(int64(n))
		}
	}
}

func TestAPausedDownloadOverHTTP2StaysWithinItsSlot(t *testing.T) {
	for _, p := range []protocol{overTLS2, overH2C} {
		inBubble(t, p.name, func(t *testing.T) {
			n := newNetwork(t, 10*time.Millisecond)
			var sent atomic.Int64
			n.serve(p, &http.Server{Handler: servesBytes(5<<20, &sent)})
			h := forwardAll(n.proxy(p.scheme, backendAddress), Call{})
			var client sync.WaitGroup
			client.Go(func() {
				h(download{httptest.NewRecorder(), time.Now().Add(time.Minute)}, httptest.NewRequest(http.MethodGet, "/", nil))
			})
			<-time.After(30 * time.Second)
			const want = 192 << 10 // the connections and goroutines need the rest of a slot's 256 KiB
			if got := sent.Load(); got > want {
				t.Errorf("the proxy holds %d KiB, want at most %d", got>>10, want>>10)
			}
			if got := fetchStatus(h, ""); got != http.StatusOK || n.http2Dials() != 1 {
				t.Errorf("a second download gets %d, with %d connections", got, n.http2Dials())
			}
			client.Wait()
		})
	}
}

// The manual states these rates.
func TestTheRateOfADistantDownloadOverHTTP2(t *testing.T) {
	for roundTrip, want := range map[time.Duration]float64{time.Millisecond: 125e6, 20 * time.Millisecond: 6e6, 100 * time.Millisecond: 1.2e6} {
		inBubble(t, roundTrip.String(), func(t *testing.T) {
			const size = 16 << 20
			n := newNetwork(t, roundTrip)
			n.serve(overH2C, &http.Server{Handler: servesBytes(size, new(atomic.Int64))})
			began := time.Now()
			forwardAll(n.proxy("h2c", backendAddress), Call{})(download{ResponseRecorder: httptest.NewRecorder()}, httptest.NewRequest(http.MethodGet, "/", nil))
			got := size / time.Since(began).Seconds()
			t.Logf("%.1f MB/s", got/1e6)
			if got < want {
				t.Errorf("want at least %.1f MB/s", want/1e6)
			}
		})
	}
}
