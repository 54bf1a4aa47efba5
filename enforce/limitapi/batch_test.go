package limitapi

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

type batchAnswer struct {
	Index, Status int
	Body          json.RawMessage
}

func newBatch(body string) *http.Request {
	r := newRequest("batch", body)
	r.Header.Set("Content-Type", linesType)
	return r
}

// answersIn returns the answers in the lines of a response, by index.
func answersIn(t testing.TB, response []byte) map[int]batchAnswer {
	byIndex := map[int]batchAnswer{}
	for line := range bytes.Lines(response) {
		var answers []batchAnswer
		err := json.Unmarshal(line, &answers)
		if err != nil {
			t.Fatalf("the line %s: %v", line, err)
		}
		for _, a := range answers {
			if _, twice := byIndex[a.Index]; twice {
				t.Fatalf("call %d has two answers", a.Index)
			}
			byIndex[a.Index] = a
		}
	}
	return byIndex
}

func TestEachCallOfABatchIsAnsweredAndCountedAsIfAlone(t *testing.T) {
	calls := []string{
		`{"name":"sms","key":"a"}`, `{"name":"sms","key":"b","cost":4}`, `{"name":"sms","key":"c","cost":0}`, `{"name":`, ``,
		`{"name":"none","key":"a"}`, `[{"name":"sms","key":"d"},{"budget":"origin","class":"low","wait":"0s"}]`,
	}
	alone, batched, w := single(t), single(t), httptest.NewRecorder()
	batched.ServeHTTP(w, newBatch(strings.Join(calls, "\r\n")+"\n"))
	answers := answersIn(t, w.Body.Bytes())
	for i, call := range calls {
		got, want := answers[i], alone.post("limit", call)
		if got.Status != want.status || string(got.Body)+"\n" != want.text {
			t.Errorf("%s: got %d %s, want %d %s", call, got.Status, got.Body, want.status, want.text)
		}
	}
	for o := range outcomes {
		got, want := batched.routeOf(limitPath).counts[o].Load(), alone.routeOf(limitPath).counts[o].Load()
		if got != want {
			t.Errorf("%d calls are counted as %v, want %d", got, o, want)
		}
	}
}

func TestARejectedBatchSpendsNothing(t *testing.T) {
	const call = `{"name":"sms","key":"k"}` + "\n"
	for _, c := range []struct {
		request  *http.Request
		required bool
		unready  string
		status   int
		want     string
	}{
		{request: newBatch(strings.Repeat(call, maxBatch+1)), status: 413, want: "257 lines; send at most 256"},
		{request: newBatch(call + strings.Repeat(" ", maxBodyBytes)), status: 413, want: "64 KiB"},
		{request: newBatch("\n"), status: 400, want: "empty"},
		{request: newRequest("batch", call), status: 415, want: linesType},
		{request: newBatch(call), required: true, status: 401, want: "token"},
		{request: newBatch(call), unready: "starting", status: 503, want: "starting"},
		{request: newBatch(`{"name":"sms","key":"k","wait":"1s"}`), status: 200, want: "in a batch cannot have"},
	} {
		n, w := single(t), httptest.NewRecorder()
		n.required, n.unready = c.required, c.unready
		n.ServeHTTP(w, c.request)
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("got %d %s, want %d and %q", w.Code, w.Body, c.status, c.want)
		}
		n.required, n.unready = false, ""
		n.expect("limit", call, `"used":1`)
	}
}

// timedRecorder keeps what was flushed before any time had passed.
type timedRecorder struct {
	*httptest.ResponseRecorder
	began  time.Time
	atOnce []byte
}

func (w *timedRecorder) Flush() {
	if time.Since(w.began) == 0 {
		w.atOnce = bytes.Clone(w.Body.Bytes())
	}
}

func TestACallThatWaitsForItsOwnerDelaysNoOtherInTheBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := three(t)[0]
		var calls []string
		var slowest time.Duration
		local := 0
		for i := range maxBatch {
			calls = append(calls, fmt.Sprintf(`{"name":"sms","key":"%d"}`, i))
			began := time.Now()
			n.post("limit", calls[i])
			slowest = max(slowest, time.Since(began))
			if time.Since(began) == 0 {
				local++
			}
		}
		w := &timedRecorder{ResponseRecorder: httptest.NewRecorder(), began: time.Now()}
		n.ServeHTTP(w, newBatch(strings.Join(calls, "\n")))
		atOnce, all := len(answersIn(t, w.atOnce)), len(answersIn(t, w.Body.Bytes()))
		if atOnce != local || local == 0 || local == all || all != maxBatch {
			t.Errorf("%d of %d answers came at once, want %d of %d", atOnce, all, local, maxBatch)
		}
		if time.Since(w.began) > 2*slowest {
			t.Errorf("the batch took %v, and the slowest call alone %v", time.Since(w.began), slowest)
		}
	})
}

// hookedNode calls a function when a call states a limit.
type hookedNode struct {
	*testNode
	hook func()
}

func (n hookedNode) ParseAmounts(texts []string) (policy.Allowed, error) {
	n.hook()
	return n.testNode.ParseAmounts(texts)
}

func TestAPanicInABatchReachesTheHandlersGoroutine(t *testing.T) {
	n := single(t)
	n.deps.Node = hookedNode{n, func() { panic("broken") }}
	defer func() {
		got := fmt.Sprint(recover())
		if !strings.HasPrefix(got, "broken") {
			t.Errorf("got the panic %s", got)
		}
	}()
	n.ServeHTTP(httptest.NewRecorder(), newBatch(`{"name":"stated","key":"k","limit":"5/60s"}`))
}

func TestAfterAPauseInABatchOnlyTheCallsWhoseAnswersWereReadCount(t *testing.T) {
	const first, second = `{"name":"sms","key":"k"}`, `{"name":"stated","key":"k","limit":"5/60s"}`
	for server, padding := range map[string]int{"the fast path": 0, "net/http": 10_000} {
		keys, resumed := keylimittest.New(t, true), make(chan struct{})
		n := newTestNode(t, keys.Limits().Counter)
		n.deps.Node = hookedNode{n, func() { <-resumed }}
		handler := finishing{n.Handler, make(chan struct{}, 1)}
		caller := dialServer(t, handler)
		keys.Advance(3 * time.Second)
		newBatch(second + "\n" + first + strings.Repeat(" ", padding)).Write(caller)
		response, err := http.ReadResponse(bufio.NewReader(caller), nil)
		if err != nil {
			t.Fatal(err)
		}
		bufio.NewReader(response.Body).ReadString('\n')
		caller.Close()
		close(resumed)
		<-handler.done
		read, unread := n.post("limit", first).Used-1, n.post("limit", second).Used-1
		if read != 1 || unread != 0 && runtime.GOOS == "linux" {
			t.Errorf("%s: the answer that was read counts %d times, and the other %d times", server, read, unread)
		}
	}
}

func dialServer(t *testing.T, handler http.Handler) net.Conn {
	server, _ := httpserver.New(httpserver.Config{HeaderBytes: 4096, HeaderTimeout: time.Minute, IdleTimeout: time.Minute}, handler, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { server.Close() })
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(ln)
	caller, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return caller
}

func FuzzBatch(f *testing.F) {
	f.Add(`{"name":"sms","key":"a\n"}` + "\r\n\n" + `[{"name":"x","key":"b","limit":"5/60s"}]` + "\n{\"na\\n\":1}\n\xff")
	f.Add(strings.Repeat("\n", maxBatch))
	f.Add(strings.Repeat("\n", maxBatch) + "1")
	n := single(f)
	f.Fuzz(func(t *testing.T, body string) {
		w := httptest.NewRecorder()
		n.ServeHTTP(w, newBatch(body))
		lines := 0
		for range strings.Lines(body) {
			lines++
		}
		valid := body != "" && body != "\n" && lines <= maxBatch && len(body) <= maxBodyBytes
		if valid != (w.Code == http.StatusOK) || valid && len(answersIn(t, w.Body.Bytes())) != lines {
			t.Errorf("%d lines got %d %s", lines, w.Code, w.Body)
		}
	})
}
