//go:build floods

package proxies

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// The flood tests measure real time, so they need an idle machine: make suite NAME=floods.

func floodStage(t *testing.T) *stage {
	return quotaStage(t, "[{name: b, limit: 1000/s, burst: 100ms}]", "    budget: b\n")
}

func TestFloodOfOneProxy(t *testing.T) {
	for _, name := range []string{"nginx", "haproxy"} {
		for _, workers := range []int{1, 4} {
			t.Run(fmt.Sprint(name, "/", workers), func(t *testing.T) {
				d := floodStage(t).startQuotaProxy(name, workers)
				d.await("/plain", http.StatusOK)
				time.Sleep(time.Second) // lets the bucket fill
				var seen admissions
				stop := seen.load(t, d.url("/plain"), 11_000)
				if got := seen.Rate(10 * time.Second); got < 950 {
					t.Errorf("%.0f/s of 1000/s", got)
				}
				stop()
				if seen.Admitted()+seen.Refused() < 100_000 {
					t.Error("the machine is too busy to offer ten times the limit")
				}
				seen.CheckBound(t, 1000, float64(100+workers))
			})
		}
	}
}

func TestFloodOfTwoProxies(t *testing.T) {
	r := floodStage(t)
	nginx, haproxy := r.startQuotaProxy("nginx", 4), r.startQuotaProxy("haproxy", 4)
	haproxy.await("/plain", http.StatusOK)
	var seen admissions
	for _, d := range []*quotaProxy{nginx, haproxy, nginx, haproxy, nginx} {
		start, stop := time.Now(), seen.load(t, d.url("/plain"), 10_000)
		for seen.Rate(100*time.Millisecond) < 850 && time.Since(start) < 5*time.Second {
		}
		took := time.Since(start).Round(10 * time.Millisecond)
		rate := seen.Rate(time.Second)
		t.Logf("the capacity is at %s after %v: %.0f/s", d.name, took, rate)
		if took > time.Second || rate < 900 {
			t.Fail()
		}
		stop()
	}
	stops := []func(){
		seen.load(t, nginx.url("/plain"), 5000), seen.load(t, haproxy.url("/plain"), 5000), seen.load(t, "http://"+r.listeners[proxyListener]+"/v1/check", 1000),
	}
	for _, step := range []struct {
		what        string
		do          func()
		least, most float64
	}{
		{"both and the node's own listener", func() { time.Sleep(time.Second) }, 900, 1100},
		{"nginx reloaded", nginx.reload, 900, 1100},
		{"HAProxy reloaded", haproxy.reload, 750, 1100},
		{"node killed 2.1 s ago", func() { r.node.Kill(); time.Sleep(2100 * time.Millisecond) }, 0, 0},
		{"node started 4 s ago", func() { r.launchNode("--bootstrap"); time.Sleep(4 * time.Second) }, 900, 1100},
		{"node killed and started 4 s ago", func() { r.node.Kill(); r.launchNode("--bootstrap"); time.Sleep(4 * time.Second) }, 900, 1100},
	} {
		step.do()
		rate := seen.Rate(2 * time.Second)
		t.Logf("%s: %.0f/s", step.what, rate)
		if rate < step.least || rate > step.most {
			t.Errorf("want %.0f to %.0f", step.least, step.most)
		}
	}
	for _, stop := range stops {
		stop()
	}
	seen.CheckBound(t, 1000, float64(100+8))
}

func TestFloodlessReloadsRefuseNothing(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		d := quotaStage(t, "[{name: b, limit: 1000/s}]", "    budget: b\n").startQuotaProxy(name, 2)
		d.await("/plain", http.StatusOK)
		time.Sleep(time.Second)
		var seen admissions
		stop := seen.load(t, d.url("/plain"), 600)
		for range 4 {
			d.reload()
			time.Sleep(1500 * time.Millisecond)
		}
		stop()
		t.Logf("at 60%% of the limit, with 4 reloads: %d admitted, %d refused", seen.Admitted(), seen.Refused())
		if seen.Refused() > 0 {
			t.Fail()
		}
	})
}
