package llm

import "testing"

func TestEchoedMetadataIsNotUsage(t *testing.T) {
	r := NewResponseReader(LettersPerToken)
	r.Write([]byte(`{"usage":{"input_tokens":100},"metadata":{"usage.input_tokens_details.cached_tokens":"100"}}`))
	if u := r.Reported().Usage; u.Input != 100 || u.CachedInput != 0 {
		t.Errorf("got %d input and %d cached tokens", u.Input, u.CachedInput)
	}
}
