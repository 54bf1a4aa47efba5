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

// ErrNoLegacyResponse means that a [Fallback] sent a request in the old format, and received no
// response.
var ErrNoLegacyResponse = errors.New("no answer in the format of older releases")

// Numbering says how an old format matches a response to its request.
type Numbering int

// The values of Numbering.
const (
	// NumberPerCall uses one number for all attempts, so that fragments from different attempts can
	// be combined.
	NumberPerCall Numbering = iota
	// NumberPerAttempt uses a new number for each attempt, for responses that may differ and whose
	// fragments must not be mixed.
	NumberPerAttempt
	// Unnumbered is for a format without request numbers. The number is 0, and any response from
	// the peer completes a call.
	Unnumbered
)

// Fallback makes a call by RPC if possible, and otherwise in the format of v0.3.0, which uses
// unreliable messages with a different framing for each method. For the old format, Fallback
// numbers, retries and times out the requests. Its user must encode requests in Send, decode
// responses for [Fallback.Deliver], and serve the requests of older peers. A Fallback is safe for
// concurrent use.
type Fallback struct {
	Method    string
	Numbering Numbering
	// Send sends a request in the old format. It must not change the bytes.
	Send func(peer string, number uint64, request []byte)

	mu      sync.Mutex
	pending map[*pendingResponse]struct{}
}

// Timing holds the timeouts and the retry limit for a call of a [Fallback].
type Timing struct {
	Timeout time.Duration // for the entire call; a call on a new stream takes three round trips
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

// SingleFragment returns a Fragment that holds a complete response.
func SingleFragment(number uint64, response []byte) Fragment {
	return Fragment{Number: number, Count: 1, Data: response}
}

type pendingResponse struct {
	peer      string
	number    uint64
	fragments map[int][]byte
	complete  chan<- []byte
}

// Call is like [RPC.Call], but uses the old format if the peer does not support the call. It also
// uses the old format if the request or response exceeds MaxMessage, because an old format may
// allow that size.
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

// expect registers a pending request and returns its number. The response will be sent to complete.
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

// Deliver passes a received fragment to the call that waits for it, and ignores it if there is
// none. It retains the bytes, and never blocks. The caller must limit Count.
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
	p.fragments[fragment.Index] = fragment.Data
	if len(p.fragments) != fragment.Count {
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
