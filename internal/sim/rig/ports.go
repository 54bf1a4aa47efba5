package rig

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// FreePorts finds n host:port addresses that are free for both TCP and UDP. The ports are below
// the ephemeral range, so no outgoing connection takes a node's port while it is down. If
// another process binds one first, the node reports that and exits.
func FreePorts(host string, n int) ([]string, error) {
	const first = 10_000
	end := ephemeralStart()
	var found []string
	var last error
	for range 200 {
		a := net.JoinHostPort(host, strconv.Itoa(first+rand.IntN(end-first)))
		if slices.Contains(found, a) {
			continue
		}
		if last = reserve(a); last != nil {
			continue
		}
		if found = append(found, a); len(found) == n {
			return found, nil
		}
	}
	return nil, fmt.Errorf("no %d free ports on %s: %w", n, host, last)
}

// reserve checks that the address a is free. On Linux it also marks the address as taken for five
// minutes, so that FreePorts in any process does not return it again while a node is starting or
// restarting on it.
func reserve(a string) error {
	if runtime.GOOS != "linux" {
		return tryListen(a)
	}
	mark, err := net.ListenPacket("unixgram", "@subak-port-"+a)
	if errors.Is(err, syscall.EADDRINUSE) {
		return err
	} else if err == nil {
		time.AfterFunc(5*time.Minute, func() { _ = mark.Close() })
	}
	// Block forks during the probe, because a forked child would keep the probe's sockets open
	// until its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return tryListen(a)
}

func tryListen(a string) error {
	l, err := net.Listen("tcp", a)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	u, err := net.ListenPacket("udp", a)
	if err != nil {
		return err
	}
	return u.Close()
}

// ephemeralStart is the first port that the kernel gives to outgoing
// connections: 32768 unless set otherwise.
func ephemeralStart() int {
	const usual, least = 32_768, 11_000
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return usual
	}
	low, err := strconv.Atoi(strings.Fields(string(text) + " 0")[0])
	if err != nil || low < least || low > 65_535 {
		return usual
	}
	return low
}
