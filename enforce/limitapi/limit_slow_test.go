//go:build slow

package limitapi

import (
	"fmt"
	"io"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/keylimit"
)

func TestInventedNamesStayBoundedAndHarmNoRealOne(t *testing.T) {
	n, names := single(t), *inventedNames
	n.expect("limit", `{`+stated+`,"cost":2}`, "true")
	before, r, w := liveHeap(), newRequest("limit", ""), &httptest.ResponseRecorder{}
	for i := range names {
		r.Body = io.NopCloser(strings.NewReader(fmt.Sprintf(`{"name":"n%d","key":"k","limit":"100/60s"}`, i)))
		n.ServeHTTP(w, r)
	}
	if grown := liveHeap() - before; grown > 16<<20 || n.routes[0].counts[allowed].Load() != int64(names)+1 {
		t.Errorf("the heap grew by %d MiB, and %d calls were allowed", grown>>20, n.routes[0].counts[allowed].Load())
	}
	n.expect("limit", `{`+stated+`}`, "false")
	for i := range 20 {
		n.expect("limit", `{"name":"later","key":"k","limit":"5/60s"}`, fmt.Sprint(i < 5))
	}
	if listed := len(n.deps.Keys.StatedForMetrics()); listed != keylimit.MaxStatedNames+1 || !n.deps.Keys.WithStated().Has("later") {
		t.Errorf("%d names are listed, or the real one is not", listed)
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
