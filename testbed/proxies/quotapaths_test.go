//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

// spellings returns ways in which a client may write a path, and some neighbours of it.
func spellings(path string) (all []string) {
	for _, stem := range []string{
		path, strings.ToUpper(path), "/" + path, "//host" + path, "/x/.." + path, "/." + path, "/index.php" + path, "/(S(id))" + path, "/x%2F.." + path,
		strings.Replace(path, "i", "%69", 1), strings.Replace(path, "i", "%C4%B1", 1), strings.Replace(path, "/", "/%20", 1), "/x" + path,
	} {
		for end := range strings.SplitSeq(" / // . .json .a.b ;x /index.html /default.aspx /x ?x=.css %20 %C2%A0 ::$DATA s %E4%B8%AD /.css ;.css", " ") {
			all = append(all, stem+end)
		}
	}
	return all
}

// The node's own decision is the control. The proxy has tokens, or it would ask the node about every request.
func TestAProxyWithTokensLimitsEverySpellingThatItsNodeLimits(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		var manyPaths strings.Builder // nginx reads only short Lua strings
		for i := range 60 {
			fmt.Fprintf(&manyPaths, "      - {match: {path: /shop/v1/orders/%d}, budget: closed}\n", i)
		}
		r := unstartedStage(t, openAndClosed, `    budget: open
    rules:
      - {match: {path: /login/help}, allow: true}
      - {match: {path: /login}, budget: closed}
      - {match: {path: "/api/*"}, budget: closed}
      - {match: {path: "/files/*/big.zip"}, budget: closed}
      - {match: {path: /Sign.in/}, budget: closed}
      - {match: {path: /}, budget: closed}
      - {match: {path: "*.css"}, allow: true}
`+manyPaths.String())
		r.origin.addr = serveAnything(t)
		r.launchReady()
		d := r.startQuotaProxy(name, 1)
		d.await("/page", http.StatusOK)
		var seen admissions
		stop := seen.load(t, d.url("/page"), 200)
		for _, plain := range []string{"/page", "/wiki/%E4%B8%AD", "/files/a%20b.pdf", "/login/help", "/logins"} {
			d.awaitFewQuestions(plain)
		}
		limited := 0
		for _, path := range []string{"/login", "/login/help", "/api", "/files/a/big.zip", "/sign.in", "/index.html"} {
			for i, target := range spellings(path) {
				if !tier.Full() && i >= 38 && i%4 != 0 { // the first two stems, and a sample of the others
					continue
				}
				byNode := send(t, "POST", "http://"+r.listeners[proxyListener]+"/v1/quota/ask", "127.0.0.1\nGET\n"+target+"\nsite", "Content-Type: application/octet-stream")
				a, err := overHTTP(d.site)("GET " + target)
				if err != nil {
					t.Fatal(err)
				}
				if a.StatusCode != byNode.StatusCode {
					t.Errorf("%s: status %d, and %d at the node", target, a.StatusCode, byNode.StatusCode)
				}
				if a.StatusCode == http.StatusTooManyRequests {
					limited++
				}
			}
		}
		if limited < 200 {
			t.Errorf("only %d spellings were limited", limited)
		}
		stop()
		r.node.Kill()
		d.await("/login.css", http.StatusTooManyRequests)
		d.await("/site.css", http.StatusOK)
	})
}
