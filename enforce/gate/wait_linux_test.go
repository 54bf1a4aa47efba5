package gate_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// emptyProxy is a proxy on TCP whose budget has no tokens until refill is called.
type emptyProxy struct {
	*fixture
	proxy       *gate.Gate
	front       *url.URL
	roots       *x509.CertPool // nil without TLS
	readLog     func() string
	sent, ended atomic.Int64
	paused      sync.Mutex // the backend does not respond while a test holds it
}

func newEmptyProxy(t *testing.T, wait time.Duration, secure bool) *emptyProxy {
	return newEmptyProxyWith(t, gate.Config{Wait: wait}, secure)
}

func newEmptyProxyWith(t *testing.T, cfg gate.Config, secure bool) *emptyProxy {
	p := &emptyProxy{fixture: newFixture(t, 0, 0)}
	p.lim.Savings().AllowWaiting(1, sharedbucket.WaitLimit{All: 15})
	cfg.Name = "edge"
	cfg.Default = gate.Target{Budget: "origin", Class: "low"}
	cfg.Backends = to(serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		p.sent.Add(1)
		p.paused.Lock()
		defer p.paused.Unlock()
		io.Copy(io.Discard, r.Body)
	})))
	if secure {
		cfg.TLS, p.roots = certificate(t)
	}
	deps := p.deps()
	deps.Access = accesslog.New(accesslog.Config{})
	t.Cleanup(deps.Access.Close)
	p.readLog = logRefusals(t, deps.Access)
	var err error
	if p.proxy, err = gate.New(cfg, deps); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.proxy.Close)
	p.front, _ = serveWith(t, cfg, likeGate{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer p.ended.Add(1)
		p.proxy.ServeHTTP(w, r)
	})})
	return p
}

func (p *emptyProxy) refill() {
	setMicro(p.fixture, 1000e6)
	p.now.Add(int64(50 * time.Millisecond))
}

// queue sends a POST whose head continues with rest, and returns when the request is queued.
func (p *emptyProxy) queue(t *testing.T, rest string) (net.Conn, *net.TCPConn) {
	c, _ := raw(t, p.front, "")
	socket := c.(*net.TCPConn)
	socket.SetWriteBuffer(1 << 20)
	if p.roots != nil {
		c = tls.Client(c, &tls.Config{RootCAs: p.roots, ServerName: p.front.Hostname()})
	}
	if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: a\r\n"+rest); err != nil {
		t.Fatal(err)
	}
	awaitWaiting(t, p.proxy, 1)
	return c, socket
}

func (p *emptyProxy) wantDropped(t *testing.T) {
	t.Helper()
	eventually(t, "the request ends", func() bool { return p.ended.Load() == 1 })
	if log := p.readLog(); p.sent.Load() != 0 || !strings.Contains(log, `"status":499`) {
		t.Errorf("%d requests were sent, and the log is %q", p.sent.Load(), log)
	}
}

func chunkedBody(size int) string {
	return fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", size, strings.Repeat("x", size))
}

// longBody fills the receiver's socket buffer, and the rest fits in the sender's.
const longBody = 256 << 10

func TestACallerThatHangsUpInTheQueueIsNotSent(t *testing.T) {
	for name, rest := range map[string]string{
		"empty":        "\r\n",
		"sized":        "Content-Length: 2\r\n\r\n{}",
		"chunked":      chunkedBody(2),
		"long chunked": chunkedBody(longBody),
		"long sized":   fmt.Sprintf("Content-Length: %d\r\n\r\n%s", longBody, strings.Repeat("x", longBody)),
		"expect":       "Expect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n",
	} {
		for _, wait := range []time.Duration{0, time.Minute} {
			for _, secure := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, wait %v, TLS %v", name, wait, secure), func(t *testing.T) {
					p := newEmptyProxy(t, wait, secure)
					_, socket := p.queue(t, rest)
					socket.Close()
					p.refill()
					p.wantDropped(t)
				})
			}
		}
	}
}

func TestACallerThatHangsUpLeavesTheQueueWithoutAToken(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Minute} {
		for _, size := range []int{2, longBody} {
			p := newEmptyProxy(t, wait, false)
			_, socket := p.queue(t, chunkedBody(size))
			socket.Close()
			p.wantDropped(t)
			if admitted := p.counts(1).Admitted; admitted != 0 {
				t.Errorf("wait %v, %d bytes: %d requests were charged", wait, size, admitted)
			}
		}
	}
}

func TestACallerThatHangsUpWhileItWaitsForASlotIsNotSent(t *testing.T) {
	p := newEmptyProxyWith(t, gate.Config{Concurrency: proxy.Concurrency{PerBackend: 1, Queue: 1, QueueTimeout: time.Minute}}, false)
	p.refill()
	const head = "POST / HTTP/1.1\r\nHost: a\r\n"
	p.paused.Lock()
	resume := sync.OnceFunc(p.paused.Unlock)
	defer resume()
	rawBytes(t, p.front, head+chunkedBody(2))
	eventually(t, "the slot is taken", func() bool { return p.sent.Load() == 1 })
	queued, _ := rawBytes(t, p.front, head+chunkedBody(2))
	eventually(t, "a request is queued", func() bool { return metric(t, collector(p.proxy), "budget_gate_requests_queued") == 1 })
	queued.Close()
	resume()
	eventually(t, "both requests end", func() bool { return p.ended.Load() == 2 })
	if log := p.readLog(); p.sent.Load() != 1 || !strings.Contains(log, `"status":499`) {
		t.Errorf("%d requests were sent, want only the first; the log is %q", p.sent.Load(), log)
	}
}

func TestAnHTTP2CallerThatCancelsInTheQueueIsNotSent(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Minute} {
		p := newEmptyProxy(t, wait, true)
		ctx, cancel := context.WithCancel(t.Context())
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+p.front.Host, io.MultiReader(strings.NewReader("{}")))
		go overTLS(p.roots, true).Do(r)
		awaitWaiting(t, p.proxy, 1)
		cancel()
		p.wantDropped(t)
	}
}

func TestAQueuedCallerThatHasOnlyStoppedSendingIsServed(t *testing.T) {
	for _, size := range []int{2, longBody} {
		p := newEmptyProxy(t, time.Minute, false)
		c, socket := p.queue(t, chunkedBody(size))
		socket.CloseWrite()
		p.refill()
		if res, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || res.StatusCode != http.StatusOK {
			t.Errorf("a body of %d bytes: %+v, %v", size, res, err)
		}
	}
}
