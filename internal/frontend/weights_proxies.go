package frontend

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"time"
)

// envoyWeights exports weights as a file for Envoy's endpoint discovery service (EDS).
type envoyWeights struct{ File, Cluster string }

// Apply implements [weightedProxy]. It omits servers that are down: if most were marked unhealthy,
// Envoy's panic mode would use them again.
func (e envoyWeights) Apply(_ context.Context, servers []weightedServer) error {
	type object = map[string]any
	var endpoints []object
	for _, s := range servers {
		at, err := netip.ParseAddrPort(s.Address)
		if err != nil {
			return fmt.Errorf("backend %s: %w", s.Name, err)
		}
		if s.Weight > 0 {
			socket := object{"address": at.Addr(), "port_value": at.Port()}
			endpoints = append(endpoints, object{"endpoint": object{"address": object{"socket_address": socket}}, "load_balancing_weight": s.scaled(1000)})
		}
	}
	text, err := json.MarshalIndent(object{"resources": []object{{
		"@type":        "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
		"cluster_name": e.Cluster,
		"endpoints":    []object{{"lb_endpoints": endpoints}},
	}}}, "", "  ")
	if err == nil {
		_, err = replaceFile(e.File, append(text, '\n'))
	}
	return err
}

// nginxWeights exports weights as a file of server lines, to be included in an nginx upstream
// block.
type nginxWeights struct {
	File string
	// Reload is the command, with arguments, that makes nginx read the file. It may be empty.
	Reload []string

	loaded bool // nginx has loaded the file's current content
}

// Apply implements [weightedProxy].
func (n *nginxWeights) Apply(ctx context.Context, servers []weightedServer) error {
	text := []byte("# Written by Subak. Changes are overwritten.\n")
	for _, s := range servers {
		state := "down"
		if s.Weight > 0 {
			state = fmt.Sprintf("weight=%d", s.scaled(1000))
		}
		text = fmt.Appendf(text, "server %s %s; # %s\n", s.Address, state, s.Name)
	}
	changed, err := replaceFile(n.File, text)
	if err != nil {
		return err
	}
	nginxIsCurrent := n.loaded && !changed // a reload that failed is repeated even if the file is unchanged
	if len(n.Reload) == 0 || nginxIsCurrent {
		return nil
	}
	cmd := exec.CommandContext(ctx, n.Reload[0], n.Reload[1:]...)
	cmd.WaitDelay = time.Second
	output, err := cmd.CombinedOutput()
	n.loaded = err == nil
	if err != nil {
		return fmt.Errorf("%s: %w: %.200q; fix: make that command work for the node's user", strings.Join(n.Reload, " "), err, bytes.TrimSpace(output))
	}
	return nil
}

// haproxyWeights exports weights through HAProxy's runtime socket. The servers in HAProxy must have
// the same names as the listener's backends.
type haproxyWeights struct{ Network, Address, Backend string }

// Apply implements [weightedProxy]. It reads HAProxy's current weights every time, because a reload
// of HAProxy resets them.
func (h haproxyWeights) Apply(ctx context.Context, servers []weightedServer) error {
	var raise, lower []string
	for _, s := range servers {
		name := h.Backend + "/" + s.Name
		have := 0
		want := s.scaled(256)
		reply, err := h.command(ctx, "get weight "+name)
		if err != nil {
			return err
		}
		if _, err := fmt.Sscan(reply, &have); err != nil {
			return fmt.Errorf("HAProxy answers %.100q for %s; fix: use the same backend and server names in both files", reply, name)
		}
		command := fmt.Sprintf("set weight %s %d", name, want)
		if want > have {
			raise = append(raise, command)
		} else if want < have {
			lower = append(lower, command)
		}
	}
	for _, command := range append(raise, lower...) { // raise weights first, so that they are never all 0
		reply, err := h.command(ctx, command)
		if err != nil {
			return err
		}
		if reply != "" {
			return fmt.Errorf("HAProxy answers %.100q to %q; fix: give its stats socket level admin, and use balance roundrobin", reply, command)
		}
	}
	return nil
}

func (h haproxyWeights) command(ctx context.Context, command string) (string, error) {
	var reply []byte
	conn, err := new(net.Dialer).DialContext(ctx, h.Network, h.Address)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
		if _, err = fmt.Fprintln(conn, command); err == nil {
			reply, err = io.ReadAll(io.LimitReader(conn, 4<<10))
		}
	}
	if err != nil {
		return "", fmt.Errorf("%w; fix: start HAProxy with a stats socket there that the node's user may open", err)
	}
	return string(bytes.TrimSpace(reply)), nil
}
