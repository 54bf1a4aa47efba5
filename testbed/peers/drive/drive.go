// Package drive is a closed-loop load generator for HTTP, gRPC and Redis servers.
//
// # Model
//
// A [Target] has a fixed number of open connections, each with a fixed number of requests in
// flight, over HTTP/1.1, HTTP/2 or gRPC. Requests are prepared bytes, and responses are parsed
// only far enough to verify them. The generator thus needs much less CPU than a Go server, and the
// server limits the rate when each has one core.
//
// A closed loop measures maximum throughput, CPU per request and the latency at saturation.
// [Driver.At] measures the latency at a fixed rate instead. A [Flood] is a closed loop that runs in
// the background, and [Visitors] load pages meanwhile.
//
// # Units
//
// Durations are wall time. Latencies are kept in a histogram whose quantiles are at most 1/32 too
// high.
//
// # Concurrency
//
// A [Driver] runs one batch at a time, with one goroutine per connection.
package drive

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// Kind is a protocol.
type Kind string

// The supported protocols.
const (
	HTTP  Kind = "http"  // HTTP/1.1
	HTTP2 Kind = "h2"    // a GET over HTTP/2, or a POST if there is a Body
	RPC   Kind = "grpc"  // one unary method over HTTP/2 with prior knowledge
	Redis Kind = "redis" // one command, whose reply is a list of two integers
)

// Target is a server and the requests for it.
type Target struct {
	Kind Kind
	Addr string // host:port, or a comma-separated list over which connections are spread
	// Conns is the number of connections. Streams is the number of concurrent HTTP/2 requests on
	// each. 0 means 1.
	Conns   int
	Streams int
	// Request is the entire HTTP request or Redis command, or the gRPC request message.
	Request []byte
	// Body is that of a POST over HTTP/2. It must fit into one frame.
	Body []byte
	// Method is the path of an HTTP/2 request. For gRPC, that is /package.Service/Method.
	Method string
	// Host is the authority of an HTTP/2 request. Empty means the server's address.
	Host string
	// Vary, if positive, is the offset in Request at which a key of 8 hexadecimal digits is
	// written. Requests cycle through Keys distinct keys. If Keys is 0, no key repeats.
	Vary int
	Keys uint32
	// VaryToo lists further offsets in a gRPC message at which keys are written, each with the next
	// key of the sequence.
	VaryToo []int
	// Zipf, if above 1, draws the keys from a Zipf distribution with this exponent instead of
	// cycling.
	Zipf float64
	// Empty requires HTTP responses to have no body. Any 2xx status is accepted.
	Empty bool
	// Chunked also accepts a small HTTP/1.1 response in chunks.
	Chunked bool
	// Refusals also accepts the status 429. A batch's Value is the number of those.
	Refusals bool
	// Reconnect opens a connection for each HTTP/1.1 request. The request should ask the server to
	// close it.
	Reconnect bool
	// Certificate, if set, enables TLS. It is the server's self-signed certificate, in PEM.
	Certificate []byte
	// Ramp is the time over which the connections of a [Flood] begin to send.
	Ramp time.Duration
	// ResponsePrefix is the prefix that every gRPC response message must have.
	ResponsePrefix []byte
}

// timeout is how long the driver waits for the server before it gives up.
const timeout = 10 * time.Second

// Driver holds the connections to one target.
type Driver struct {
	target  Target
	raw     []net.Conn
	conns   []conn // parallel to raw
	keys    atomic.Uint32
	refused atomic.Int64 // in the current batch
	served  atomic.Int64 // successful HTTP responses since the start
	// failed, unless nil, counts responses with a status of 500 or more, which then end no batch.
	failed *atomic.Int64
	drawn  []uint32 // the precomputed key sequence, if Zipf is set
}

// conn is one connection to the target.
type conn interface {
	// run sends requests until more returns false, and returns when all responses have arrived.
	run(more func() bool, h *load.Histogram) error
}

// Dial opens the target's connections.
func Dial(t Target) (*Driver, error) {
	if t.Kind != HTTP && t.Kind != HTTP2 && t.Kind != RPC && t.Kind != Redis {
		return nil, fmt.Errorf("drive: no protocol %q", t.Kind)
	}
	d := &Driver{target: t}
	if t.Zipf > 1 {
		d.drawn = Zipf(t.Zipf, t.Keys)
	}
	addrs := strings.Split(t.Addr, ",")
	for i := range max(t.Conns, 1) {
		raw, err := t.connect(nil, addrs[i%len(addrs)])
		if err != nil {
			d.Close()
			return nil, fmt.Errorf("drive: %w", err)
		}
		d.raw, d.conns = append(d.raw, raw), append(d.conns, d.newConn(raw))
	}
	return d, nil
}

func (d *Driver) newConn(raw net.Conn) conn {
	switch d.target.Kind {
	case HTTP:
		return &httpConn{d: d, raw: raw, request: bytes.Clone(d.target.Request), buf: make([]byte, maxResponseSize)}
	case Redis:
		return &redisConn{d: d, raw: raw, request: bytes.Clone(d.target.Request), in: bufio.NewReader(raw)}
	}
	return newRPC(d, raw)
}

// connect opens a connection to addr. from is the local address, or nil for any.
func (t *Target) connect(from net.Addr, addr string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: timeout, KeepAlive: -1, LocalAddr: from}
	if t.Certificate == nil {
		return dialer.Dial("tcp", addr)
	}
	protocol := "h2"
	if t.Kind == HTTP {
		protocol = "http/1.1"
	}
	return tls.DialWithDialer(dialer, "tcp", addr, tlsConfig(t.Certificate, protocol))
}

// CipherSuite is the only cipher suite that the generator accepts, so that all servers do the same
// work. It is the one that Go's servers choose on a CPU with AES instructions.
const CipherSuite = "TLS_AES_128_GCM_SHA256"

// tlsConfig offers only X25519, because Go's servers would otherwise choose a costlier
// post-quantum key exchange that older versions of OpenSSL lack.
func tlsConfig(certificate []byte, protocol string) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{protocol}, CurvePreferences: []tls.CurveID{tls.X25519}}
	config.RootCAs.AppendCertsFromPEM(certificate)
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if suite := tls.CipherSuiteName(s.CipherSuite); suite != CipherSuite {
			return fmt.Errorf("the server chose %s, want %s", suite, CipherSuite)
		}
		return nil
	}
	return config
}

// errStatus marks a response whose status the target does not allow.
var errStatus = errors.New("unexpected status")

// Close closes the connections.
func (d *Driver) Close() {
	for _, raw := range d.raw {
		raw.Close()
	}
}

// For sends requests as fast as the server responds, for the duration span.
func (d *Driver) For(span time.Duration) (measure.Reading, error) {
	var over atomic.Bool
	timer := time.AfterFunc(span, func() { over.Store(true) })
	defer timer.Stop()
	return d.run(func() bool { return !over.Load() })
}

// At sends perSecond evenly spaced requests per second for the duration span, each on an idle
// connection. The target must have at most one request in flight per connection, because a
// connection reads no response while it waits for its next send time.
func (d *Driver) At(perSecond int64, span time.Duration) (measure.Reading, error) {
	var sent atomic.Int64
	start := time.Now()
	return d.run(func() bool {
		due := time.Duration(sent.Add(1)) * time.Second / time.Duration(perSecond)
		if due > span {
			return false
		}
		time.Sleep(due - time.Since(start))
		return true
	})
}

// Count sends n requests.
func (d *Driver) Count(n int64) (measure.Reading, error) {
	var sent atomic.Int64
	return d.run(func() bool { return sent.Add(1) <= n })
}

func (d *Driver) run(more func() bool) (measure.Reading, error) {
	hists := make([]load.Histogram, len(d.conns))
	errs := make([]error, len(d.conns))
	var wg sync.WaitGroup
	start := time.Now()
	for i, c := range d.conns {
		_ = d.raw[i].SetDeadline(start.Add(time.Hour)) // any error also shows in the next read
		wg.Go(func() { errs[i] = c.run(more, &hists[i]) })
	}
	wg.Wait()
	b := measure.Reading{Elapsed: time.Since(start), Value: float64(d.refused.Swap(0))}
	for i := range hists[1:] {
		hists[0].Merge(&hists[1+i])
	}
	b.Ops = int64(hists[0].Count())
	b.Mid, b.Tail = hists[0].Quantile(0.5), hists[0].Quantile(0.99)
	return b, cmp.Or(errs...) // the first error; the others are usually the same
}

// vary writes the next key into a copy of the request.
func (d *Driver) vary(request []byte, at int) {
	if d.target.Vary <= 0 {
		return
	}
	key := d.keys.Add(1) - 1
	if d.drawn != nil {
		key = d.drawn[key%Draws]
	} else if d.target.Keys > 0 {
		key %= d.target.Keys
	}
	hex.Encode(request[at:], binary.BigEndian.AppendUint32(make([]byte, 0, 4), key))
}

// Draws is the length of a precomputed key sequence. Precomputing keeps random number generation
// out of the measured time.
const Draws = 1 << 20

// Zipf returns a Zipf-distributed sequence of keys below n. The sequence is the same in every run.
func Zipf(exponent float64, n uint32) []uint32 {
	zipf, order := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), exponent, 1, uint64(n-1)), make([]uint32, Draws)
	for i := range order {
		order[i] = uint32(zipf.Uint64())
	}
	return order
}
