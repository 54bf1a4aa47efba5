package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestTheChartMarksThePastThatANodeHasTakenWithIt(t *testing.T) {
	withCountingCluster(t, "", func(c *countingCluster) {
		a, b := c.nodes[0], c.nodes[1]
		expect := func(when, lacks string, since time.Duration) {
			c.t.Helper()
			var o struct {
				Chart struct {
					Gap struct {
						Age   int
						Words string
					}
				}
			}
			_, body := a.get(a.cfg.Admin.Listen.String(), "/v1/overview?chart=", http.Header{})
			a.must(json.Unmarshal([]byte(body), &o))
			gap := o.Chart.Gap
			if (time.Duration(gap.Age)*2*time.Second-since).Abs() > 4*time.Second || gap.Words != lacks {
				c.t.Errorf("%s: got %+v, want %q until %v ago", when, gap, lacks, since)
			}
		}
		c.send(400, "GET", "/x", "192.0.2.1")
		expect("while all run", "", 0)
		dir := b.kill()
		time.Sleep(30 * time.Second)
		expect("after a crash", "Partial: lacks n1", 30*time.Second)
		file := fmt.Sprintf(countingNode, dir, 1, a.cfg.Gossip.Keys[0]) + countingLimits + fmt.Sprintf(countingListener, 1)
		startVirtualNode(c.t, a.network, time.Now().Add(-time.Hour), strings.Replace(file, "state: new, ", "", 1))
		time.Sleep(time.Minute)
		expect("after the restart", "Partial: lacks n1", time.Minute) // its new past begins with its start
		time.Sleep(5 * time.Minute)
		expect("when the crash has left the chart", "", 0)
	})
}
