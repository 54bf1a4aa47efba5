package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// ErrNoLegacyResponse says that a [Fallback] has used the old format, and got no answer.
var ErrNoLegacyResponse = errors.New("no answer in the format of older releases")

// Numbering says how an old format matches a response to its request.
type Numbering int

// The numberings.
const (
	// NumberPerCall repeats a request unchanged, so that the parts of its copies complete each other.
	NumberPerCall Numbering = iota
	// NumberPerAttempt keeps the fragments of different responses apart, because they may disagree.
	NumberPerAttempt
	// Unnumbered is for a format without numbers. The number is 0, and any response of the peer ends a call.
	Unnumbered
)

// Fallback calls a method that v0.3.0 has too, but in messages that may be lost and with a framing of
// their own. It numbers, repeats and times out those requests. Its user does the framing, in Send and
// before [Fallback.Deliver], and answers the requests that older peers send. It is safe for concurrent use.
type Fallback struct {
	Method    string
	Numbering Numbering
	// Send sends a request in the old format. It must not change the bytes.
	Send func(peer string, number uint64, request []byte)

	mu      sync.Mutex
	pending map[*pendingResponse]struct{}
}

// Timing bounds a call of a [Fallback].
type Timing struct {
	Timeout time.Duration // of the whole call; a new stream takes three round trips
	// A request in the old format is sent at most Attempts times, and each waits for Interval.
	Attempts int
	Interval time.Duration
}

// Fragment is a part of a response in an old format. The response is the Data of all parts, in order.
type Fragment struct {
	Number       uint64
	Index, Count int
	Data         []byte
}

// SingleFragment returns the only fragment of a response.
func SingleFragment(number uint64, response []byte) Fragment {
	return Fragment{Number: number, Count: 1, Data: response}
}

type pendingResponse struct {
	peer      string
	number    uint64
	fragments map[int][]byte
	complete  chan<- []byte
}

// Call is [RPC.Call], but uses the old format if the peer does not support the call. It also does so
// for a message over MaxMessage, which an old format may allow.
func (f *Fallback) Call(ctx context.Context, rpc *RPC, peer string, request []byte, t Timing) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	response, err := rpc.Call(ctx, peer, f.Method, request)
	if !errors.Is(err, ErrUnsupported) && !errors.Is(err, ErrTooLarge) {
		return response, err
	}
	complete := make(chan []byte, 1)
	defer f.removePending(complete)
	var number uint64
	for attempt := 0; attempt < t.Attempts && ctx.Err() == nil; attempt++ {
		if attempt == 0 || f.Numbering == NumberPerAttempt {
			number = f.expect(peer, complete)
		}
		f.Send(peer, number, request)
		select {
		case response := <-complete:
			return response, nil
		case <-time.After(t.Interval):
		case <-ctx.Done():
		}
	}
	return nil, fmt.Errorf("call %s at %s: %w", f.Method, peer, ErrNoLegacyResponse)
}

// expect returns the number for a request, whose response will go to complete.
func (f *Fallback) expect(peer string, complete chan<- []byte) (number uint64) {
	if f.Numbering != Unnumbered {
		number = rand.Uint64()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pending == nil {
		f.pending = map[*pendingResponse]struct{}{}
	}
	f.pending[&pendingResponse{peer, number, map[int][]byte{}, complete}] = struct{}{}
	return number
}

func (f *Fallback) removePending(complete chan<- []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.pending, func(p *pendingResponse, _ struct{}) bool { return p.complete == complete })
}

// Deliver takes a fragment and keeps its bytes. It ignores one that no call waits for, and never blocks.
// The caller must bound Count.
func (f *Fallback) Deliver(from string, fragment Fragment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range f.pending {
		if p.peer == from && p.number == fragment.Number && fragment.Index < fragment.Count {
			p.add(fragment)
		}
	}
}

func (p *pendingResponse) add(fragment Fragment) {
	if p.fragments[fragment.Index] = fragment.Data; len(p.fragments) != fragment.Count {
		return
	}
	var parts [][]byte
	for _, index := range slices.Sorted(maps.Keys(p.fragments)) {
		parts = append(parts, p.fragments[index])
	}
	select {
	case p.complete <- bytes.Join(parts, nil):
	default: // a repeated response
	}
}
