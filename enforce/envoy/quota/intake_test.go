package quota

import (
	"encoding/json"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestLongListsAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	many := func(element string, n int) string { return strings.Repeat(element+",", n-1) + element }
	for name, c := range map[string]struct{ buckets, want string }{
		"empty buckets":      {many("{}", 2<<20), "buckets: want at most"},
		"empty tenants":      {`{"tenants":[` + many("{}", 2<<20) + `]}`, "tenants: want at most"},
		"spread tenants":     {many(`{"tenants":[`+many("0", 1000)+`]}`, 1000), "tenants: want at most"},
		"a field twice":      {many("{}", 1<<20) + `],"buckets":[`, "buckets: want at most"},
		"deep lists":         {strings.Repeat("[", 100), "nested"},
		"commas in a name":   {`{"budget":"\"[` + many("x", 1<<20) + `"}`, ""},
		"a large real table": {`{"tenants":[` + many(`{"name":"a","admitted":1}`, 100_000) + `]}`, ""},
	} {
		text := []byte(`{"holder":"h","buckets":[` + c.buckets + `]}`)
		var err error
		if c.want == "" {
			if err = checkLists(text); err != nil || !json.Valid(text) {
				t.Errorf("%s: got %v", name, err)
			}
			continue
		}
		if _, err = parsePoll(text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}

type readerFunc func()

func (f readerFunc) Read([]byte) (int, error) { f(); return 0, io.EOF }

func TestLargePollsShareBoundedMemoryAndDoNotBlockSmallOnes(t *testing.T) {
	var in intake
	text := strings.Repeat(" ", pollBytesMax)
	ask := func(size int, meanwhile func()) error {
		return in.take(io.MultiReader(strings.NewReader(text[:size]), readerFunc(meanwhile)), func([]byte) {})
	}
	var third, small, second error
	first := ask(len(text), func() {
		second = ask(len(text), func() { third, small = ask(len(text), func() {}), ask(smallPollBytes, func() {}) })
	})
	if errors.Join(first, second, small) != nil || !errors.Is(third, errIntakeFull) || in.bytes.Load() != 0 {
		t.Errorf("got %v, %v, %v and %v; %d bytes are still counted", first, second, third, small, in.bytes.Load())
	}
}
