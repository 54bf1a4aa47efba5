//go:build slow

package durable

import (
	"testing"
	"time"
)

func TestAbsentHoldersAreALossOnceTheyCannotBringTheirCopiesBack(t *testing.T) {
	for name, end := range map[string]func(*cluster){
		"both return with empty disks": func(c *cluster) { c.wipe("de"); c.start("de") },
		"both are removed":             func(c *cluster) { c.setMembers("abc") },
		"one of each":                  func(c *cluster) { c.wipe("d"); c.start("d"); c.setMembers("abcd") },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abcde", nil, func(c *cluster) {
				c.setMembers("abcde")
				c.crash("de")
				if lost, awaited := c.watchForLoss(time.Minute); lost || awaited != "de" {
					t.Errorf("while they are down: loss %v, and a awaits %q", lost, awaited)
				}
				end(c)
				if lost, _ := c.watchForLoss(5 * time.Second); !lost {
					t.Error("no loss is reported")
				}
			})
		})
	}
}
