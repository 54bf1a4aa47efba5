package charging

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
)

func withoutUsage(stream io.Reader) io.Reader {
	res := &http.Response{Header: http.Header{}, Body: io.NopCloser(stream)}
	hideUsage(res)
	return res.Body
}

func TestUsageIsHiddenWithEveryLineEnd(t *testing.T) {
	broken := errors.New("the stream broke off")
	for _, end := range []string{"\n", "\r\n", "\r"} {
		text, usage := "data: "+strings.Repeat("x", 10_000)+end+end, `data: {"choices":[],"usage":{"total_tokens":42}}`+end+end
		for _, arrives := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader} {
			stream := io.MultiReader(strings.NewReader(text+usage+"data: [DONE]"), iotest.ErrReader(broken))
			if got, err := io.ReadAll(withoutUsage(arrives(stream))); string(got) != text+"data: [DONE]" || !errors.Is(err, broken) {
				t.Errorf("%q: got %q after the text, and %v", end, strings.TrimPrefix(string(got), text), err)
			}
		}
	}
}

func TestAnEventIsPassedOnBeforeTheNextArrives(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		event, next := "data: 1"+end+end, strings.NewReader("data: 2")
		got := make([]byte, len(event))
		if _, err := io.ReadFull(withoutUsage(io.MultiReader(strings.NewReader(event), next)), got); err != nil || string(got) != event || next.Len() == 0 {
			t.Errorf("%q: got %q and %v, with %d bytes of the next event unread", end, got, err, next.Len())
		}
	}
}
