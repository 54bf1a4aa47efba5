package cli

import (
	"os"
	"strconv"
	"time"
)

// timerSlack is how long the kernel may delay the process's timers. The node needs only tens of
// milliseconds of precision, but Go's sysmon thread wakes every 20 us while any goroutine runs.
// Without slack, sysmon wakes several times per gossip packet, which costs a tenth of an idle
// node's CPU time. With this slack, it wakes once per packet.
const timerSlack = 500 * time.Microsecond

// setTimerSlack applies timerSlack to every thread; new threads inherit the setting. The call has
// no effect if the process lacks CAP_SYS_NICE. In that case, set TimerSlackNSec= in the systemd
// unit instead.
func setTimerSlack() {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return
	}
	for _, t := range threads {
		_ = os.WriteFile("/proc/"+t.Name()+"/timerslack_ns", strconv.AppendInt(nil, int64(timerSlack), 10), 0)
	}
}
