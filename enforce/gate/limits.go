package gate

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
)

// Limits bound the resources that one listener's clients can use. In every field 0 means
// the default; where it says so, a negative value means no limit.
type Limits struct {
	// HeaderBytes is the maximum size of a request line and its headers; a larger request gets 431.
	// Default 64 KiB. At worst, each connection uses this much memory.
	HeaderBytes int
	// BodyBytes is the maximum size of a request body; a larger one gets 413. By default there is
	// no limit, because bodies are streamed, not buffered.
	BodyBytes int64
	// InFlight is the maximum number of requests served at once, over all protocols and including
	// WebSockets. Further requests get 503 with Retry-After, are not charged, and do not count as
	// demand. The default follows from the process's memory and file descriptors, and keeps room for
	// higher classes; see docs/reference/proxy.md.
	InFlight int
	// Connections is the number of connections open at once; beyond it new ones
	// are closed as soon as they are accepted. The default follows from the process's memory, and is
	// at least twice InFlight.
	Connections int
	// ConnectionsPerClient is the number of connections that one client address, or IPv6 /64, may have
	// open. Further ones are closed before the TLS handshake. Trusted proxies are exempt. Default none.
	ConnectionsPerClient int
	// Refusals is how many requests per second a Gate may refuse on one connection, after a burst,
	// before its Server pauses reading from that connection. Trusted proxies are exempt. Default none.
	// See docs/reference/connections.md.
	Refusals float64
	// HeaderTimeout is the time within which a TLS handshake, and then a request's
	// head, must have arrived. Default 10 s.
	HeaderTimeout time.Duration
	// BodyStall is how long an upload may send nothing. It does not apply to gRPC calls, or
	// to a body of unknown length once the response has begun. Default 30 s; negative means
	// no limit. Raising it lets a slow client occupy a backend connection longer.
	BodyStall time.Duration
	// WriteStall is how long a client may read nothing, and how long a response may wait
	// for egress. Default 30 s; negative means no limit.
	WriteStall time.Duration
	// IdleTimeout is how long a connection may wait for its next request. Default
	// 2 min.
	IdleTimeout time.Duration
	// StreamIdle is how long a stream may carry no data in either direction before it is closed. It
	// applies to gRPC calls, upgraded connections and responses that have begun. Default none.
	StreamIdle time.Duration
}

// Defaults of Limits.
const (
	DefaultHeaderBytes   = 64 << 10
	DefaultHeaderTimeout = 10 * time.Second
	DefaultBodyStall     = 30 * time.Second
	DefaultWriteStall    = 30 * time.Second
	DefaultIdleTimeout   = 2 * time.Minute
)

func (l Limits) validate() error {
	var errs []error
	if l.HeaderBytes < 0 || l.HeaderBytes > httpserver.HeaderBytesMax {
		errs = append(errs, fmt.Errorf("limits.header_bytes: %d: want 1..%d", l.HeaderBytes, httpserver.HeaderBytesMax))
	}
	if l.BodyBytes < 0 || l.InFlight < 0 || l.Connections < 0 {
		errs = append(errs, errors.New("limits: body_bytes, in_flight and connections must not be negative"))
	}
	if l.ConnectionsPerClient < 0 || l.Refusals != 0 && !(l.Refusals >= 1) {
		errs = append(errs, errors.New("limits: connections_per_client must not be negative, and refusals must be 0 or at least 1"))
	}
	if l.HeaderTimeout < 0 || l.IdleTimeout < 0 {
		errs = append(errs, errors.New("limits: header_timeout and idle_timeout must not be negative"))
	}
	return errors.Join(errs...)
}

// withDefaults replaces zero values with the defaults, and negative values ("no limit") with 0.
func (l Limits) withDefaults() Limits {
	l.HeaderBytes = cmp.Or(l.HeaderBytes, DefaultHeaderBytes)
	l.HeaderTimeout = cmp.Or(l.HeaderTimeout, DefaultHeaderTimeout)
	l.IdleTimeout = cmp.Or(l.IdleTimeout, DefaultIdleTimeout)
	l.BodyStall = max(cmp.Or(l.BodyStall, DefaultBodyStall), 0)
	l.WriteStall = max(cmp.Or(l.WriteStall, DefaultWriteStall), 0)
	l.StreamIdle = max(l.StreamIdle, 0)
	return l
}

// Retry says how often a request goes to another backend after a failure to connect. The
// request is charged only once.
type Retry struct {
	// Attempts is the number of additional attempts, at most 10. 0 means 1; a negative value means
	// none.
	Attempts int
}

const attemptsMax = 10
