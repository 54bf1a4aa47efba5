//go:build sdks

package sdks

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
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
	URL    string `json:"url"`
	Key    string `json:"key"`
	Method string `json:"method"` // such as "files.create"
	Args   list   `json:"args"`
	Cancel bool   `json:"cancel"` // abort the stream at its first text
	Escape bool   `json:"escape"` // send non-ASCII characters as \u escapes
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
	Value  any
	Error  string
	Status int // of an error response
}

// bridge is a running bridge.mjs. It makes one call at a time.
type bridge struct {
	in  *json.Encoder
	out *json.Decoder
}

func (g *gateway) startBridge() bridge {
	in, out, err := g.rig.Pipe(rig.Launch{Name: "bridge.mjs", Path: "node", Args: []string{"bridge.mjs", g.sdk}, Env: rig.CleanEnv()})
	if err != nil {
		g.t.Fatalf("%v; make suite NAME=sdks installs what is needed", err)
	}
	return bridge{json.NewEncoder(in), json.NewDecoder(out)}
}

func (b bridge) call(i invocation) (r returned, err error) {
	if err = b.in.Encode(i); err == nil {
		err = b.out.Decode(&r)
	}
	return r, err
}
