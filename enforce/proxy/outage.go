package proxy

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/enforce/internal/httpclient"
)

// outageEvery limits the log rate for a flapping backend.
const outageEvery = int64(10 * time.Second)

// outageLog decides which failures of a backend address are logged. Each cause is logged once per
// outage, and at most once per outageEvery even across outages.
type outageLog struct {
	open atomic.Bool // a failure was logged, and no recovery since

	mu      sync.Mutex
	last    map[string]int64 // when each cause was logged, by the lease clock; guarded by mu
	present map[string]bool  // the causes logged in this outage; guarded by mu
}

// failed reports whether a failure is to be logged. Causes come from a fixed set.
func (o *outageLog) failed(now int64, cause string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if at, ok := o.last[cause]; o.present[cause] || ok && now-at < outageEvery {
		return false
	}
	if o.last == nil {
		o.last, o.present = map[string]int64{}, map[string]bool{}
	}
	o.last[cause], o.present[cause] = now, true
	o.open.Store(true)
	return true
}

// recovered records a successful response, and reports whether it ends an outage that was logged.
func (o *outageLog) recovered() bool {
	if !o.open.Load() {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	clear(o.present)
	return o.open.Swap(false)
}

// warn logs a failure of the last attempt's address.
func (a *attempt) warn(msg, cause string, err error) {
	a.proxy.pool.warn(a.backend, a.endpoint, msg, cause, err)
}

// warn logs a failure of a backend's address, unless the same failure was logged already.
func (p *pool) warn(b *backend, e *endpoint, msg, cause string, err error) {
	if !e.outage.failed(p.Now(), msg+cause) {
		return
	}
	args := append(p.logged(b, e), "cause", cause)
	if err != nil {
		args = append(args, "err", b.loggable(err))
	}
	p.log.Warn(msg, args...)
}

// recovered logs the end of an outage after a complete, successful response from an address. The
// outage continues while the address fails its probes, or the backend's key is refused.
func (p *pool) recovered(b *backend, e *endpoint) {
	if e.state() != failsProbes && !b.addresses.key.out.Load() && e.outage.recovered() {
		p.log.Info("backend answers again", p.logged(b, e)...)
	}
}

func (p *pool) logged(b *backend, e *endpoint) []any {
	if e.address.IsValid() {
		return []any{"backend", p.described(b), "address", e.address}
	}
	return []any{"backend", p.described(b)}
}

func isA[E error](err error) bool {
	var target E
	return errors.As(err, &target)
}

// failedIn reports whether err comes from the network operation of that name.
func failedIn(err error, op string) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == op
}

// neverConnected reports whether an attempt failed before any of the request was sent.
func neverConnected(err error) bool {
	return failedIn(err, "dial") || isA[*tls.CertificateVerificationError](err)
}

func timedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// causeOf maps an error to one of a fixed set of descriptions. The error's own text contains ports
// and times, so it differs between requests.
func causeOf(err error) string {
	switch {
	case isA[x509.UnknownAuthorityError](err), isA[x509.SystemRootsError](err):
		return "its certificate is signed by an unknown CA; set SSL_CERT_FILE to that CA's certificate and restart the node"
	case isA[x509.HostnameError](err):
		return "its certificate is not for the host in its url"
	case isA[*tls.CertificateVerificationError](err):
		return "its certificate has expired or is not valid"
	case isA[tls.RecordHeaderError](err):
		return "it does not speak TLS; check the scheme and port of its url"
	case failedIn(err, "remote error"):
		return "it refuses the TLS handshake"
	case isA[*net.DNSError](err):
		return "its name does not resolve"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return "this node has run out of file descriptors"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "nothing listens at its address"
	case failedIn(err, "dial"):
		return "no connection to it can be opened"
	case unprocessed(err) > 0:
		return "it turns requests away unprocessed"
	case errors.Is(err, httpclient.ErrSurplus):
		return "it sends bytes after the end of a response"
	case timedOut(err):
		return "it does not answer in time"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), isA[*net.OpError](err),
		strings.Contains(err.Error(), "server closed idle connection"): // matched by text, because net/http does not export this error
		return "it closes the connection"
	}
	return "it sends no valid answer"
}
