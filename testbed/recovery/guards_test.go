//go:build recovery

package recovery

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// send returns the status code of a request, or 0 on error. header lists names and values
// alternately.
func send(method, url, body string, header ...string) int {
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return 0
	}
	r.Close = true
	r.Header.Set("Content-Type", "application/json")
	for ; len(header) > 0; header = header[2:] {
		r.Header.Set(header[0], header[1])
		if header[0] == "Host" {
			r.Host = header[1]
		}
	}
	answer, err := (&http.Client{Timeout: 20 * time.Second}).Do(r)
	if err != nil {
		return 0
	}
	answer.Body.Close()
	return answer.StatusCode
}

func TestClientsThatKeepConnectionsDoNotSilenceTheProbes(t *testing.T) {
	t.Parallel()
	a := fleet.New(t, fortyAMonth).Start(firstWithDisk(), "a")[0]
	for range 300 {
		c, err := net.Dial("tcp", a.AdminAddress)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_, _ = c.Write([]byte("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")) // the node may close the connection
	}
	if got := send(http.MethodGet, "http://"+a.AdminAddress+"/healthz", ""); got != http.StatusOK {
		t.Errorf("the probe got %d", got)
	}
}

func TestQuotaRequestsCostLittleMemoryAndComeFromNoWebPage(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, fortyAMonth+"\nadmin: {hosts: [subak.internal]}")
	a := f.Start(firstWithDisk(), "a")[0]
	ask := func(body string, header ...string) int {
		return send(http.MethodPost, "http://"+a.Listener+"/v1/quota", body, header...)
	}
	const question = `{"holder":"h"}`
	f.Await("the node assigns quotas", func() bool { return ask(question) == http.StatusOK })
	for header, want := range map[[2]string]int{
		{"Host", "subak"}: 200, {"Host", "subak.internal:80"}: 200, {"Host", "rebound.example"}: 421,
		{"Origin", "https://site.example"}: 403, {"Sec-Fetch-Site", "cross-site"}: 403,
	} {
		if got := ask(question, header[:]...); got != want {
			t.Errorf("%v: got %d, want %d", header, got, want)
		}
	}
	ask(`{"holder":"h","buckets":[` + strings.Repeat("{},", 2_700_000) + `{}]}`)
	var asking sync.WaitGroup
	tenants := `{"holder":"h","buckets":[{"tenants":[` + strings.Repeat(`{"name":"`+strings.Repeat("n", 50)+`"},`, 130_000) + `{}]}]}`
	for range 12 {
		asking.Go(func() { ask(tenants) })
	}
	asking.Wait()
	if got := ask(tenants); got != http.StatusOK {
		t.Errorf("a question with 130,000 tenants got %d", got)
	}
	t.Logf("the node had at most %d MiB", peakMiB(t, a))
	if peakMiB(t, a) > 192 {
		t.Error("want at most 192 MiB")
	}
}
