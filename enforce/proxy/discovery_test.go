package proxy

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"golang.org/x/net/netutil"
)

func TestAnUpgradeDoesNotTakeAnHTTP2BackendOutOfUse(t *testing.T) {
	for _, p := range []protocol{overTLS2, strict2} {
		inBubble(t, p.name, func(t *testing.T) {
			n := newNetwork(t, 10*time.Millisecond)
			n.serve(p, &http.Server{Handler: http.HandlerFunc(readsBody)})
			proxy := n.proxy("https", backendAddress)
			r, w := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
			r.Header["Connection"], r.Header["Upgrade"] = []string{"Upgrade"}, []string{"websocket"}
			forwardAll(proxy, Call{})(w, r)
			if w.Code != http.StatusBadGateway || proxy.pool.backends[0].addresses.state() != inUse || n.dials.Load() != 1 {
				t.Errorf("status %d after %d connections, and the faults %v", w.Code, n.dials.Load(), proxy.Faults())
			}
		})
	}
}

func TestALateFailureOfTheQuestionForHTTP1FailsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		var asked atomic.Int64
		n.serve(unannounced1, &http.Server{DisableGeneralOptionsHandler: true, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodOptions {
				<-time.After(time.Duration(asked.Add(1)) * 25 * time.Millisecond)
				panic(http.ErrAbortHandler)
			}
		})})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		var clients sync.WaitGroup
		for range 30 {
			clients.Go(func() {
				if got := fetchStatus(h, "body"); got != http.StatusOK {
					t.Errorf("status %d", got)
				}
			})
		}
		clients.Wait()
		if asked.Load() > 30 {
			t.Errorf("30 requests have asked %d times", asked.Load())
		}
	})
}

func TestATimeoutDoesNotRepeatTheQuestionForHTTP1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		var asked atomic.Int64
		n.serve(unannounced1, &http.Server{DisableGeneralOptionsHandler: true, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodOptions {
				asked.Add(1)
				return
			}
			<-r.Context().Done()
		})})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		for range 3 {
			fetchStatus(h, "")
		}
		if asked.Load() != 1 {
			t.Errorf("the backend was asked %d times", asked.Load())
		}
	})
}

func TestAClientsBrokenBodyDoesNotRepeatTheQuestionForHTTP1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		var asked atomic.Int64
		n.serve(unannounced1, &http.Server{DisableGeneralOptionsHandler: true, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodOptions {
				asked.Add(1)
			}
			readsBody(w, r)
		})})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		for range 3 {
			h(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", iotest.ErrReader(io.ErrUnexpectedEOF)))
			fetchStatus(h, "")
		}
		if asked.Load() != 1 {
			t.Errorf("the backend was asked %d times", asked.Load())
		}
	})
}

func TestAnEncryptedBackendThatServesOneConnectionGetsOccasionalPosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 10*time.Millisecond)
		n.accepts = func(l net.Listener) net.Listener { return netutil.LimitListener(l, 1) }
		n.serve(overTLS1, &http.Server{Handler: http.HandlerFunc(readsBody)})
		h := forwardAll(n.proxy("https", backendAddress), Call{})
		for range 5 {
			if began := time.Now(); fetchStatus(h, "body") != http.StatusOK || time.Since(began) > 2*time.Second {
				t.Errorf("a request has failed, or taken %v", time.Since(began))
			}
			<-time.After(2 * time.Second)
		}
	})
}
