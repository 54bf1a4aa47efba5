package accounts

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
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
	// Chunked messages replace the RPC in the rare case that a piece of a bill is too large for it.
	numberBytes = 8
	// chunkedAttempts is how often a chunked request is sent within the timeout.
	chunkedAttempts = 4
	// queuedRequestsMax limits the queue of chunked requests. Further ones are dropped, and their
	// senders retry.
	queuedRequestsMax = 64
)

// billTransport carries the requests and responses that replicate the bills, by RPC or as chunked
// messages.
type billTransport struct {
	deps     BillsDeps
	respond  func(*parts.Request) *parts.Response
	requests chan billRequest
	send     func(to string, tag chunked.Tag, data []byte)
	pending  sync.Map // the channel that takes the response, by chunkedCall
}

// chunkedCall identifies a request that was sent as a chunked message.
type chunkedCall struct {
	peer   string
	number uint64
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
	deps.RPC.Handle(exchangeMethod, p.handle)
	return p
}

// request implements [parts.Cluster].Call.
func (p *billTransport) request(ctx context.Context, to string, q *parts.Request) (*parts.Response, error) {
	timeout := billRequestTimeout
	if len(q.Want)+len(q.Parts) > 0 { // the peer has already responded once, and these messages may be large
		timeout *= 2
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, _ := json.Marshal(q) // cannot fail: only strings, bytes and integers
	reply, err := p.deps.RPC.Call(ctx, to, exchangeMethod, request)
	if errors.Is(err, peer.ErrTooLarge) {
		reply, err = p.callChunked(ctx, to, request, timeout/chunkedAttempts)
	}
	if err != nil {
		return nil, err
	}
	var a parts.Response
	if err := json.Unmarshal(reply, &a); err != nil {
		p.deps.Drops.Count("bills-malformed")
		return nil, err
	}
	return &a, nil
}

// callChunked sends a request as a chunked message, which may be lost, and repeats it until the response
// arrives or ctx ends. All attempts have the same bytes, so that the receiver can combine their chunks.
func (p *billTransport) callChunked(ctx context.Context, to string, request []byte, repeatEvery time.Duration) ([]byte, error) {
	call, response := chunkedCall{to, rand.Uint64()}, make(chan []byte, 1)
	p.pending.Store(call, response)
	defer p.pending.Delete(call)
	message := append(binary.BigEndian.AppendUint64(nil, call.number), request...)
	for ctx.Err() == nil {
		p.send(to, chunked.BillRequests, message)
		select {
		case reply := <-response:
			return reply, nil
		case <-time.After(repeatEvery):
		case <-ctx.Done():
		}
	}
	return nil, fmt.Errorf("call %s at %s in chunks: %w", exchangeMethod, to, ctx.Err())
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
		if response, waits := p.pending.LoadAndDelete(chunkedCall{from, binary.BigEndian.Uint64(data)}); waits {
			response.(chan []byte) <- data[numberBytes:]
		}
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
