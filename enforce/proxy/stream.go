package proxy

import (
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/apierror"
)

const (
	// withholdFor is how long a call's streams are withheld in total. A model may reason for minutes
	// before its first output, while load balancers commonly close a connection that is silent for 30
	// or 60 s. An overloaded provider usually says so within seconds.
	//
	// Only server-sent events are withheld, and not formats such as Bedrock's. A later error goes to the
	// client.
	withholdFor = 20 * time.Second
	// withholdMax is how many bytes of a stream are withheld. The Responses API repeats the
	// instructions and tools twice before any output. All beyond smallBytes counts in the bodyPool.
	withholdMax = 1 << 20
	// withholdStep is the size of one read.
	withholdStep = 4 << 10
)

// EventReader follows one stream of server-sent events.
type EventReader interface {
	// Scan reads the next piece of the stream. last is set if the stream is then complete.
	Scan(data []byte, last bool) apierror.Progress
}

// eventStream is the body of a response with server-sent events. A stream has status 200 even if
// it fails, so its events decide on failover and on the backend's health.
type eventStream struct {
	x *attempt
	io.Closer
	from     io.Reader
	events   EventReader
	progress apierror.Progress
	ofModel  bool // otherwise only the first event matters
	// judging is set while the attempt's result is still to be recorded.
	judging  bool
	wasInUse bool // the address was healthy when the stream began

	withheld []byte
	borrowed int64      // from the bodyPool, for withheld
	pending  chan piece // delivers the read that withhold has left unfinished, or nil
	end      error      // of from
}

// piece is the result of one read.
type piece struct {
	data []byte
	err  error
}

// followStream wraps the body of an event stream. If the request could fail over, it waits for the
// first output. It returns nil for a response whose events do not matter or cannot be read.
func (x *Exchange) followStream(res *http.Response) *eventStream {
	f := x.failover
	mayMove := f != nil && f.repeatable && x.pin == 0 && x.body.src == nil
	eventsMatter := mayMove || x.proxy.cfg.Gateway // an error event may cause a failover, and a gateway reads its providers' errors
	if !eventsMatter || !IsEventStream(res.Header) || x.in.Method == http.MethodHead {
		return nil
	}
	s := &eventStream{x: &x.last, Closer: res.Body, from: res.Body, ofModel: x.proxy.pool.Classifier.RunsModel(x.in), wasInUse: x.last.endpoint.state() == inUse}
	switch coding := strings.ToLower(res.Header.Get("Content-Encoding")); {
	case coding == "gzip" && s.ofModel && f != nil:
		s.from = Gunzip(res.Body)
		res.ContentLength = -1
		res.Header.Del("Content-Encoding")
		res.Header.Del("Content-Length")
	case coding != "" && coding != "identity", !mayMove && !s.ofModel:
		return nil
	}
	res.Body = s
	s.events = x.proxy.pool.Classifier.NewEventReader()
	if mayMove {
		began := time.Now()
		s.withhold(withholdFor - f.withheld)
		f.withheld += time.Since(began)
		x.last.withheld = f.withheld > 0
	}
	return s
}

// withhold buffers the stream until its first output, an error, or a limit of time or memory.
func (s *eventStream) withhold(atMost time.Duration) {
	s.x.idle.start()
	defer s.x.idle.pause() // until Relay, because the request may have to wait for another backend
	timeout := time.NewTimer(atMost)
	defer timeout.Stop()
	buf, reads := make([]byte, withholdStep), make(chan piece, 1)
	for !s.underWay() && s.progress.Fault == apierror.NoFault && s.end == nil && s.reserve() {
		go func() { // a body has no read deadline; closing it ends the read
			n, err := s.from.Read(buf)
			reads <- piece{buf[:n], err}
		}()
		select {
		case got := <-reads:
			s.x.idle.touch()
			s.keep(got)
		case <-timeout.C:
			s.pending = reads
			return
		}
	}
}

// meterWithheld passes withheld events through the wrappers of the response body after the client
// has left. They may state the prompt's usage, which would otherwise have to be estimated. It does
// not block, because the client's departure has canceled the attempt.
func (rs *Response) meterWithheld() {
	if rs.withheld && rs.in.Context().Err() != nil {
		_, _ = io.CopyN(io.Discard, rs.res.Body, withholdMax)
	}
}

// underWay reports whether the stream has delivered something that the client is waiting for.
func (s *eventStream) underWay() bool {
	if s.progress.Output {
		return true
	}
	// Unless the stream is a model's, any first event other than an error is enough.
	return !s.ofModel && s.progress.Began && s.progress.Fault == apierror.NoFault
}

// reserve reports whether there is memory to withhold one more read.
func (s *eventStream) reserve() bool {
	size := int64(len(s.withheld) + withholdStep)
	if size <= smallBytes+s.borrowed {
		return true
	}
	if size > withholdMax || !s.x.proxy.bodies.borrow(withholdStep) {
		return false
	}
	s.borrowed += withholdStep
	return true
}

func (s *eventStream) release() {
	s.x.proxy.bodies.giveBack(s.borrowed)
	s.withheld, s.borrowed = nil, 0
}

func (s *eventStream) keep(got piece) {
	s.withheld = append(s.withheld, got.data...)
	s.observe(got)
}

func (s *eventStream) observe(got piece) {
	s.progress, s.end = s.events.Scan(got.data, errors.Is(got.err, io.EOF)), got.err
}

// fault returns the stream's failure so far: an error event, a broken connection, or an end without
// output.
func (s *eventStream) fault() apierror.Fault {
	complete := errors.Is(s.end, io.EOF) && s.underWay()
	if s.end == nil || complete || s.x.in.Context().Err() != nil || s.x.idle.expired() || s.x.body.failure() != nil {
		return s.progress.Fault
	}
	return cmp.Or(s.progress.Fault, apierror.ServerFault)
}

func (s *eventStream) Read(p []byte) (n int, err error) {
	if len(s.withheld) == 0 && s.pending != nil {
		s.keep(<-s.pending)
		s.pending = nil
	}
	if len(s.withheld) > 0 {
		n = copy(p, s.withheld)
		if s.withheld = s.withheld[n:]; len(s.withheld) > 0 {
			return n, nil
		}
		s.release()
	} else if s.end == nil {
		n, err = s.from.Read(p)
		s.observe(piece{p[:n], err})
	}
	s.judge(s.end != nil)
	return n, s.end
}

func (s *eventStream) Close() error {
	s.judge(true) // clients often disconnect after the last event, before the end of the body
	s.release()
	return s.Closer.Close()
}

// judge records the attempt's result once it is known. A success counts only at the end, or a
// backend that breaks off every stream would never have two failures in a row.
func (s *eventStream) judge(ended bool) {
	if !s.judging {
		return
	}
	x := s.x
	if s.progress.Output {
		x.recordKeyAccepted()
		x.verdict.keyWasOut = false
	}
	switch x.verdict.fault = s.fault(); {
	case x.verdict.fault != apierror.NoFault:
		x.verdict.inStream = true
		x.recordStatus(statusOf(x.verdict.fault), 0)
	case !ended:
		return
	case s.progress.Output && (!s.wasInUse || x.endpoint.state() == inUse): // an old stream does not undo a newer ejection
		x.recordSuccess()
	}
	s.judging = false
}

// statusOf returns the status that a provider would send for a fault before it starts a stream.
func statusOf(fault apierror.Fault) int {
	switch {
	case fault == apierror.CallerFault:
		return http.StatusBadRequest
	case fault == apierror.RateLimited:
		return http.StatusTooManyRequests
	case fault.OfKey():
		return http.StatusForbidden
	}
	return http.StatusBadGateway
}

// Gunzip decompresses a body. Unlike gzip.NewReader, it does not block before the first Read.
func Gunzip(body io.Reader) io.Reader { return &gunzipper{from: body} }

type gunzipper struct {
	from  io.Reader
	plain *gzip.Reader
}

func (g *gunzipper) Read(p []byte) (n int, err error) {
	if g.plain == nil {
		if g.plain, err = gzip.NewReader(g.from); err != nil {
			return 0, err
		}
	}
	return g.plain.Read(p)
}
