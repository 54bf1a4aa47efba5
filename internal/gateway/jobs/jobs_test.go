package jobs

import (
	"net/http"
	"reflect"
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/gateway/llm"
)

func read(body []byte, pieceBytes int) (states []State, results []llm.Tally) {
	s := NewStateReader(Route{}, http.Header{}, func(s *State) { states = append(states, *s) })
	r := NewResultReader(func(t *llm.Tally) { results = append(results, *t) })
	for piece := range slices.Chunk(body, pieceBytes) {
		s.Write(piece)
		r.Write(piece)
	}
	return states, results
}

func TestAJobIsFinalOnlyIfTheProviderStatesItsUsage(t *testing.T) {
	for body, want := range map[string]bool{
		`{"status":"queued","metadata":{"status":"failed"},"output":[{"status":"completed"}]}`:                 false,
		`{"status":"completed","metadata":{"usage.input_tokens":"1"}}`:                                         false,
		`{"status":"cancelled","usage":{"input_tokens":0}}`:                                                    true,
		`{"status":"cancelled","usage":{"input_tokens":0},"output":[{"content":[{"text":"hi"}]}]}`:             false,
		`{"object":"batch","status":"cancelling","model":"m","usage":{"input_tokens":5}}`:                      false,
		`{"object":"batch","status":"expired","model":"m","usage":{"input_tokens":5}}`:                         true,
		`{"object":"batch","status":"completed","usage":{"input_tokens":0},"request_counts":{"completed":10}}`: false,
		`{"object":"batch","status":"failed","output_file_id":null}`:                                           true,
	} {
		if states, _ := read([]byte(body), 1); len(states) != 1 || states[0].Final != want {
			t.Errorf("%s: got %+v", body, states)
		}
	}
}

func TestToolCallsInResultsAreCounted(t *testing.T) {
	const search = `{"type":"web_search_call","status":"completed"}`
	_, results := read([]byte(`{"response":{"body":{"output":[`+search+","+search+`],"usage":{"input_tokens":5}}}}`), 7)
	if len(results) != 1 || results[0].Usage.Searches != 2 {
		t.Errorf("got %+v", results)
	}
}

func FuzzParsers(f *testing.F) {
	f.Add([]byte(`{"id":"a","status":"completed","usage":{"input_tokens":5}}`))
	f.Add([]byte(`{"result":{"message":{"usage":{"input_tokens":5}}}}`))
	f.Add([]byte(`{"requests":[{"params":{"model":"m"}},{"params":{"n":"x"}}]}`))
	f.Add((&Note{Started: 1, Team: "a", Estimates: []Estimate{{Weights{1, 1}, "x"}}}).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		states, results := read(data, len(data)+1)
		if s, r := read(data, 1); !slices.Equal(s, states) || !slices.Equal(r, results) {
			t.Error("the result depends on how the body is split")
		}
		if n := DecodeNote(data); n != nil && !reflect.DeepEqual(n, DecodeNote(n.Encode())) {
			t.Errorf("%+v changes when it is encoded", n)
		}
		llm.ReadBatch(data, func(*llm.Request) error { return nil })
	})
}
