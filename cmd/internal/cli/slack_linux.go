package cli

import (
	"os"
	"strconv"
	"time"
)

// timerSlack is how long the kernel may delay the process's timers. The node needs only tens of
// milliseconds of precision, but Go's sysmon thread wakes every 20 us while any goroutine runs.
// That is several wakeups per packet, and a tenth of an idle node's CPU time. With this slack,
// sysmon wakes once per packet.
const timerSlack = 500 * time.Microsecond

// setTimerSlack applies timerSlack to every thread; new threads inherit it. It has no
// effect without CAP_SYS_NICE; use systemd's TimerSlackNSec= then.
func setTimerSlack() {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return
	}
	for _, t := range threads {
		_ = os.WriteFile("/proc/"+t.Name()+"/timerslack_ns", strconv.AppendInt(nil, int64(timerSlack), 10), 0)
	}
}
