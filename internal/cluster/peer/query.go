package peer

import (
	"context"
	"encoding/json"
	"sync"
	"time"
)

// Query is a read-only RPC with a JSON request and response, which a node can also ask itself.
type Query[Request, Response any] struct {
	rpc          *RPC
	self, method string
	timeout      time.Duration
	answer       func(Request) (Response, error)
}

// NewQuery registers answer as the handler of an RPC method. self is this node's name.
func NewQuery[Request, Response any](rpc *RPC, self, method string, timeout time.Duration, answer func(Request) (Response, error)) Query[Request, Response] {
	rpc.Handle(method, func(_ context.Context, _ string, body []byte) ([]byte, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		response, err := answer(request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response)
	})
	return Query[Request, Response]{rpc, self, method, timeout, answer}
}

// Ask asks one node.
func (q *Query[Request, Response]) Ask(ctx context.Context, node string, request Request) (response Response, err error) {
	if node == q.self {
		return q.answer(request)
	}
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err == nil {
		body, err = q.rpc.Call(ctx, node, q.method, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	return response, err
}

// AskAll asks the nodes concurrently, and returns the names and responses of those that responded.
func (q *Query[Request, Response]) AskAll(ctx context.Context, nodes []string, request Request) (responded []string, responses []Response) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, node := range nodes {
		calls.Go(func() {
			if response, err := q.Ask(ctx, node, request); err == nil {
				mu.Lock()
				defer mu.Unlock()
				responded, responses = append(responded, node), append(responses, response)
			}
		})
	}
	calls.Wait()
	return responded, responses
}
