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
	// exchangeMethod takes a parts.Question and returns a parts.Answer, both as JSON.
	exchangeMethod = "bills.exchange"
	// patience is how long a question waits for its answer.
	patience = 2 * time.Second

	// v0.3.0 sends the same JSON in parcels, behind the number of the question. Parcels also carry
	// the rare part of a bill that is too large for an RPC.
	numberBytes = 8
	repeatEvery = 500 * time.Millisecond
	// Questions in parcels beyond these are dropped, and repeated by their askers.
	questionsMax = 64
)

// post carries the questions and answers of an exchange.
type post struct {
	deps      BillsDeps
	respond   func(*parts.Question) *parts.Answer
	call      peer.Fallback
	questions chan billRequest
	send      func(to string, tag chunked.Tag, data []byte)
}

type billRequest struct {
	from string
	data []byte
}

func newPost(deps BillsDeps, respond func(*parts.Question) *parts.Answer) *post {
	p := &post{deps: deps, respond: respond, questions: make(chan billRequest, questionsMax)}
	p.send = func(to string, tag chunked.Tag, data []byte) {
		deps.Calls.Do(func(t loop.Turn) { t.Core.Chunked().Send(to, tag, data) })
	}
	p.call = peer.Fallback{Method: exchangeMethod, Send: func(to string, number uint64, question []byte) {
		p.send(to, chunked.BillRequests, append(binary.BigEndian.AppendUint64(nil, number), question...))
	}}
	deps.RPC.Handle(exchangeMethod, p.handle)
	return p
}

// ask is [parts.Cluster].Ask.
func (p *post) ask(ctx context.Context, to string, q *parts.Question) (*parts.Answer, error) {
	timing := peer.Timing{Timeout: patience, Attempts: int(patience / repeatEvery), Interval: repeatEvery}
	if len(q.Want)+len(q.Parts) > 0 { // the peer is there, and the messages may be long
		timing.Timeout, timing.Interval = 2*patience, 2*repeatEvery
	}
	question, _ := json.Marshal(q) // strings, bytes and integers
	reply, err := p.call.Call(ctx, p.deps.RPC, to, question, timing)
	if errors.Is(err, peer.ErrNoOldAnswer) {
		return nil, parts.ErrOlderPeerSilent
	} else if err != nil {
		return nil, err
	}
	var a parts.Answer
	if err := json.Unmarshal(reply, &a); err != nil {
		p.deps.Drops.Count("bills-malformed")
		return nil, err
	}
	return &a, nil
}

// handle answers a question, whichever way it came.
func (p *post) handle(_ context.Context, _ string, question []byte) ([]byte, error) {
	var q parts.Question
	if json.Unmarshal(question, &q) != nil || !parts.IsMonth(q.Month) {
		p.deps.Drops.Count("bills-malformed")
		return nil, errors.New("the question about a bill is malformed")
	}
	return json.Marshal(p.respond(&q))
}

// listen connects a core's parcels. Their handlers run on the loop, so they only pass the bytes on.
func (p *post) listen(parcels *chunked.Transport) {
	for _, tag := range []chunked.Tag{chunked.BillRequests, chunked.BillResponses} {
		parcels.Handle(tag, func(_ int64, from string, data []byte) { p.receive(from, tag, data) })
	}
}

func (p *post) receive(from string, tag chunked.Tag, data []byte) {
	switch {
	case len(data) < numberBytes:
		p.deps.Drops.Count("bills-malformed")
	case tag == chunked.BillResponses:
		p.call.Deliver(from, peer.Whole(binary.BigEndian.Uint64(data), data[numberBytes:]))
	default:
		select {
		case p.questions <- billRequest{from, data}:
		default:
		}
	}
}

// answer answers the questions that come in parcels, until ctx ends.
func (p *post) answer(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case l := <-p.questions:
			if a, err := p.handle(ctx, l.from, l.data[numberBytes:]); err == nil {
				p.send(l.from, chunked.BillResponses, append(l.data[:numberBytes:numberBytes], a...))
			}
		}
	}
}
