package accounts

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable/parts"
)

const (
	// exchangeMethod is the RPC that takes a parts.Request and returns a parts.Response, both as
	// JSON.
	exchangeMethod = "bills.exchange"
	// billRequestTimeout is how long a request waits for its response. It is doubled for a request
	// that sends or fetches parts (the replicated pieces of a bill), which may be large.
	billRequestTimeout = 2 * time.Second

	// numberBytes is the size of the request number that precedes the JSON in a chunked message.
	// Chunked messages replace the RPC if the peer runs v0.3.0, and in the rare case that a piece
	// of a bill is too large for an RPC.
	numberBytes = 8
	repeatEvery = 500 * time.Millisecond
	// queuedRequestsMax limits the queue of chunked requests. Further ones are dropped, and their
	// senders retry.
	queuedRequestsMax = 64
)

// billTransport carries the requests and responses that replicate the bills, by RPC or as chunked
// messages.
type billTransport struct {
	deps     BillsDeps
	respond  func(*parts.Request) *parts.Response
	call     peer.Fallback
	requests chan billRequest
	send     func(to string, tag chunked.Tag, data []byte)
}

type billRequest struct {
	from string
	data []byte
}

func newBillTransport(deps BillsDeps, respond func(*parts.Request) *parts.Response) *billTransport {
	p := &billTransport{deps: deps, respond: respond, requests: make(chan billRequest, queuedRequestsMax)}
	p.send = func(to string, tag chunked.Tag, data []byte) {
		deps.Calls.Do(func(t loop.Turn) { t.Core.Chunked().Send(to, tag, data) })
	}
	p.call = peer.Fallback{Method: exchangeMethod, Send: func(to string, number uint64, request []byte) {
		p.send(to, chunked.BillRequests, append(binary.BigEndian.AppendUint64(nil, number), request...))
	}}
	deps.RPC.Handle(exchangeMethod, p.handle)
	return p
}

// request implements [parts.Cluster].Call.
func (p *billTransport) request(ctx context.Context, to string, q *parts.Request) (*parts.Response, error) {
	timing := peer.Timing{Timeout: billRequestTimeout, Attempts: int(billRequestTimeout / repeatEvery), Interval: repeatEvery}
	if len(q.Want)+len(q.Parts) > 0 { // the peer has already responded once, and these messages may be large
		timing.Timeout, timing.Interval = 2*billRequestTimeout, 2*repeatEvery
	}
	request, _ := json.Marshal(q) // cannot fail: only strings, bytes and integers
	reply, err := p.call.Call(ctx, p.deps.RPC, to, request, timing)
	if errors.Is(err, peer.ErrNoLegacyResponse) {
		return nil, parts.ErrOlderPeerSilent
	} else if err != nil {
		return nil, err
	}
	var a parts.Response
	if err := json.Unmarshal(reply, &a); err != nil {
		p.deps.Drops.Count("bills-malformed")
		return nil, err
	}
	return &a, nil
}

// handle serves a request that arrived by RPC or as a chunked message.
func (p *billTransport) handle(_ context.Context, _ string, request []byte) ([]byte, error) {
	var q parts.Request
	if json.Unmarshal(request, &q) != nil || !parts.IsMonth(q.Month) {
		p.deps.Drops.Count("bills-malformed")
		return nil, errors.New("the request for a bill is malformed")
	}
	return json.Marshal(p.respond(&q))
}

// listen registers the handlers for chunked messages with a core's transport. The handlers run on
// the main loop and must not block it, so they only pass the bytes to other goroutines.
func (p *billTransport) listen(transport *chunked.Transport) {
	for _, tag := range []chunked.Tag{chunked.BillRequests, chunked.BillResponses} {
		transport.Handle(tag, func(_ int64, from string, data []byte) { p.receive(from, tag, data) })
	}
}

func (p *billTransport) receive(from string, tag chunked.Tag, data []byte) {
	switch {
	case len(data) < numberBytes:
		p.deps.Drops.Count("bills-malformed")
	case tag == chunked.BillResponses:
		p.call.Deliver(from, peer.SingleFragment(binary.BigEndian.Uint64(data), data[numberBytes:]))
	default:
		select {
		case p.requests <- billRequest{from, data}:
		default:
		}
	}
}

// serveChunked serves the requests that arrive as chunked messages, until ctx ends.
func (p *billTransport) serveChunked(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-p.requests:
			if a, err := p.handle(ctx, l.from, l.data[numberBytes:]); err == nil {
				p.send(l.from, chunked.BillResponses, append(l.data[:numberBytes:numberBytes], a...))
			}
		}
	}
}
