package methodoverride

import (
	"net/http"
	"regexp"
	"testing"
)

func TestThePatternForProxiesFindsWhatANodeFinds(t *testing.T) {
	pattern := regexp.MustCompile(QueryPattern)
	for query, want := range map[string]bool{
		"_method=PUT": true, "a=1&_METHOD=put": true, "a;_method=PUT": true, "%5f%6D%65%74%68%6f%64=PUT": true, ".method=PUT": true,
		"+_method=PUT": true, "_method[]=PUT": true, "_method%5B0%5D=PUT": true, "[_method]=PUT": true, "_method%00x=PUT": true,
		"": false, "method=PUT": false, "payment_method=PUT": false, "_methods=PUT": false, "a=_method": false, "a%5B%5D=1": false,
	} {
		if node, proxy := Of(nil, query) != nil, pattern.MatchString(query); node != want || proxy != want {
			t.Errorf("%q: the node finds %t, the pattern %t; want %t", query, node, proxy, want)
		}
	}
}

func TestAUsualRequestCostsNoAllocation(t *testing.T) {
	h := http.Header{"X-Forwarded-Proto": {"https"}, "X-Request-Uid": {"1"}, "Accept": {"*/*"}}
	if n := testing.AllocsPerRun(10, func() { Of(h, "a=1&b=c%20d") }); n != 0 {
		t.Errorf("got %v allocations", n)
	}
}
