package rig

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Priority is the nice value that [RaisePriority] sets, if the process is permitted to.
const Priority = -15

// autogroup is the file that holds this session's scheduling priority relative to other sessions. A
// thread's own priority applies only within its session.
const autogroup = "/proc/self/autogroup"

// RaisePriority raises the priority of this process and its children. The returned function
// restores the session's priority.
func RaisePriority() (restore func()) {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return func() {}
	}
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, Priority) // best effort
		}
	}
	text, err := os.ReadFile(autogroup)
	if err != nil {
		return func() {}
	}
	_, before, ok := strings.Cut(strings.TrimSpace(string(text)), " nice ")
	if !ok || os.WriteFile(autogroup, []byte(strconv.Itoa(Priority)), 0) != nil {
		return func() {}
	}
	return func() { _ = os.WriteFile(autogroup, []byte(before), 0) }
}
