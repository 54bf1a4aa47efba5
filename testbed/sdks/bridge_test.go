//go:build sdks

package sdks

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// object and list are JSON values.
type (
	object = map[string]any
	list   = []any
)

// at returns the value at a path such as "output.0.id", or the zero value if there is no T.
func at[T any](value any, path string) T {
	for name := range strings.SplitSeq(path, ".") {
		items, _ := value.(list)
		fields, _ := value.(object)
		value = fields[name]
		if i, err := strconv.Atoi(name); err == nil && i < len(items) {
			value = items[i]
		}
	}
	found, _ := value.(T)
	return found
}

func idOf(value any) string { return at[string](value, "id") }

func encode(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

// invocation is a call of an SDK's method, as input for bridge.mjs.
type invocation struct {
	ID      int    `json:"id"`
	URL     string `json:"url"`
	Key     string `json:"key"`
	Method  string `json:"method"` // such as "files.create"
	Args    list   `json:"args"`
	Cancel  bool   `json:"cancel"`  // abort the stream at its first text
	Escape  bool   `json:"escape"`  // send non-ASCII characters as \u escapes
	Retries bool   `json:"retries"` // keep the SDK's default retries and timeout
}

func invoke(method string, args ...any) invocation { return invocation{Method: method, Args: args} }

// String leaves out the filler of prompts.
func (i invocation) String() string {
	return fmt.Sprintf("%s %.400s", i.Method, strings.ReplaceAll(encode(i.Args), word, ""))
}

// upload is an argument that the SDK receives as a File.
type upload struct {
	Name    string `json:"uploadName"`
	Content string `json:"content"`
}

// returned is what a method has returned or thrown.
type returned struct {
	ID       int
	Value    any
	Error    string
	Status   int // of an error response
	Refusals int // the attempts that got 429
}

// bridge is a running bridge.mjs. It is safe for concurrent use.
type bridge struct {
	ended context.Context // its cause is the error that has ended the output

	mu      sync.Mutex // guards in and calls
	in      *json.Encoder
	calls   int
	waiting sync.Map // a chan returned for the ID of each call in progress
}

func (g *gateway) startBridge() *bridge {
	in, out, err := fleet.Rig(g.t).Pipe(rig.Launch{Name: "bridge.mjs", Path: "node", Args: []string{"bridge.mjs", g.sdk}, Env: rig.CleanEnv()})
	if err != nil {
		g.t.Fatalf("%v; make suite NAME=sdks installs what is needed", err)
	}
	ended, end := context.WithCancelCause(context.Background())
	b := &bridge{ended: ended, in: json.NewEncoder(in)}
	go func() { end(b.receive(json.NewDecoder(out))) }()
	return b
}

func (b *bridge) receive(out *json.Decoder) error {
	for {
		var r returned
		if err := out.Decode(&r); err != nil {
			return err
		}
		if result, ok := b.waiting.LoadAndDelete(r.ID); ok {
			result.(chan returned) <- r
		}
	}
}

// call returns early if ctx ends, but the SDK then continues.
func (b *bridge) call(ctx context.Context, i invocation) (returned, error) {
	result := make(chan returned, 1)
	if err := b.send(i, result); err != nil {
		return returned{}, err
	}
	select {
	case r := <-result:
		return r, nil
	case <-b.ended.Done():
		return returned{}, context.Cause(b.ended)
	case <-ctx.Done():
		return returned{}, ctx.Err()
	}
}

func (b *bridge) send(i invocation, result chan returned) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls++
	i.ID = b.calls
	b.waiting.Store(i.ID, result)
	return b.in.Encode(i)
}
