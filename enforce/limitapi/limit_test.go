package limitapi

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
)

func TestAnswersFollowTheCountAtEveryNode(t *testing.T) {
	const counted = stated + `,"count_refused":true`
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		for i, step := range [][3]string{
			{"limit", sms + `,"cost":0`, `true,"limit":3,"used":0,"remaining":3,"reset_ms":0,`},
			{"limit", sms + `,"cost":2`, `true,"limit":3,"used":2,"remaining":1,"reset_ms":60000,"retry_after_ms":0,"amounts":[{"amount":"3/min",`},
			{"limit", sms + `,"cost":2`, `false,"limit":3,"used":2,"remaining":1,`},
			{"limit", sms + `,"cost":4`, `"retry_after_ms":-1,"cause":"too-large-for-key"`},
			{"limit", sms + `,"plan":"pro"`, `true,"limit":9,"used":3,`},
			{"limit", sms + `,"plan":"staff"`, `true,"limit":-1,"used":0,"remaining":-1,`},
			{"reset", sms + `,"plan":"unpaid"`, `"retry_after_ms":-1,"cause":"blocked"`},
			{"limit", sms + `,"cost":0`, `false,"limit":3,"used":3,`},
			{"refund", sms + `,"id":"a"`, `true,"limit":3,"used":2,`},
			{"refund", sms + `,"id":"a"`, `true,"limit":3,"used":2,`},
			{"block", sms + `,"ttl":"1h"`, `"cause":"banned"`},
			{"limit", sms, `"cause":"banned"`},
			{"reset", sms, `true,"limit":3,"used":0,`},
			{"limit", sms, `true,"limit":3,"used":1,`},

			{"limit", stated + `,"cost":2`, `true,"limit":2,"used":2,`},
			{"limit", stated, `false,"limit":2,"used":2,`},
			{"limit", strings.Replace(stated, `"2/60s"`, `["9/1s","5/60s"]`, 1), `true,"limit":5,"used":3,`},
			{"limit", stated + `,"window":"sliding"`, `true,"limit":2,"used":1,`},

			{"limit", counted + `,"cost":0`, `true,"limit":2,"used":0,"remaining":2,"reset_ms":0,`},
			{"limit", counted + `,"cost":2`, `true,"limit":2,"used":2,"remaining":0,"reset_ms":60000,`},
			{"limit", counted + `,"cost":5`, `false,"limit":2,"used":7,"remaining":0,`},
			{"refund", counted + `,"cost":9`, `true,"limit":2,"used":0,`},
			{"block", counted + `,"ttl":"100s"`, `false,"limit":2,"used":3,"remaining":0,"reset_ms":1000`},
			{"block", counted + `,"ttl":"5s","used":1`, `true,"limit":2,"used":1,"remaining":1,"reset_ms":50`},
		} {
			nodes[i%3].expect(step[0], "{"+step[1]+"}", step[2])
		}
	})
}

func TestAListSpendsAllOrNothing(t *testing.T) {
	const others = `{` + sms + `},{"name":"export","key":"k"},{"name":"pair","key":["192.0.2.1","k"]}`
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		for i, refuses := range []string{stated + `,"cost":3`, `"budget":"origin","class":"low"`, sms + `,"cost":3`, sms + `,"plan":"unpaid"`} {
			got := nodes[i%3].post("limit", `[`+others+`,{`+refuses+`}]`)
			if strings.Contains(got.text, "true") || strings.Contains(got.text, `"hold"`) || got.Results[1].Cause != "sibling" || got.Results[3].Cause == "sibling" {
				t.Errorf("with %s: %s", refuses, got.text)
			}
			time.Sleep(10 * time.Millisecond) // a refund is not awaited
		}
		got := nodes[0].post("limit", `[`+others+`]`)
		if !got.Allowed || got.Results[1].Hold == "" || slices.ContainsFunc(got.Results, func(r reply) bool { return r.Used != 1 }) {
			t.Errorf("after the refused lists: %s", got.text)
		}
	})
}

func TestAHoldIsRenewedAndSettledOnceAtAnyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		hold := `{"hold":"` + nodes[0].expect("limit", `{`+sms+`,"cost":3,"estimate":true,"ttl":"2s"}`, `"ttl_ms":2000`).Hold + `",`
		nodes[1].expect("renew", hold+`"ttl":"20s"}`, `{"open":true}`)
		time.Sleep(10 * time.Second)
		nodes[2].expect("settle", hold+`"cost":1}`, `{"open":true}`)
		nodes[1].expect("settle", hold+`"cost":0}`, `{"open":false}`)
		nodes[0].expect("limit", `{`+sms+`,"cost":0}`, `"used":1`)
	})
}

func TestWaitingCallsPassInOrderAndHopelessOnesAreRefusedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, began := three(t)[0], time.Now()
		var callers sync.WaitGroup
		for i, want := range []string{"true 0s", "true 10s", "true 20s", "false 0s"} {
			callers.Go(func() {
				r := n.post("limit", `{"name":"own","key":"k","limit":"1/10s","wait":"25s"}`)
				if got := fmt.Sprint(r.Allowed, time.Since(began).Round(time.Second)); got != want || r.ResetMs == 0 {
					t.Errorf("call %d: got %s, want %s: %s", i, got, want, r.text)
				}
			})
			time.Sleep(10 * time.Millisecond)
		}
		callers.Wait()
		if c := n.deps.Keys.StatedForMetrics()[0].Counts; c[keylimit.Admitted].Load() != 3 || c[keylimit.Refused].Load() != 1 {
			t.Errorf("counted %d admitted and %d refused, want 3 and 1", c[keylimit.Admitted].Load(), c[keylimit.Refused].Load())
		}
	})
}

func TestASlotGoesToTheCallerThatStillWaits(t *testing.T) {
	const call = `{"name":"export","key":"k","wait":"20s"}`
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t)
		hold, began := nodes[0].post("limit", call).Hold, time.Now()
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var callers sync.WaitGroup
		callers.Go(func() { nodes[1].send(newRequest("limit", call).WithContext(impatient)) })
		time.Sleep(100 * time.Millisecond)
		callers.Go(func() { nodes[1].expect("limit", call, `"allowed":true`, `"1 concurrent"`) })
		time.Sleep(2 * time.Second)
		nodes[2].expect("settle", `{"hold":"`+hold+`"}`, "true")
		callers.Wait()
		if time.Since(began) > 3*time.Second {
			t.Errorf("the slot was taken after %v", time.Since(began))
		}
	})
}

var inventedNames = flag.Int("names", 80_000, "how many names to invent; the default overfills the table of counts")

func BenchmarkCall(b *testing.B) {
	for name, body := range map[string]string{"configured": `{` + sms + `}`, "stated": `{` + stated + `,"count_refused":true}`} {
		b.Run(name, func(b *testing.B) {
			n, r, w, text := single(b), newRequest("limit", body), &httptest.ResponseRecorder{}, strings.NewReader("")
			r.Body = io.NopCloser(text)
			b.ReportAllocs()
			for b.Loop() {
				text.Reset(body)
				n.ServeHTTP(w, r)
			}
		})
	}
}
