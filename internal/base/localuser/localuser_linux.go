package localuser

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Linux reports user 0 and inode 0 for a socket that its process has closed. So an entry counts only
// if it has an inode, or anybody could become root by closing the socket after sending a request.

func unixUser(fd int) (uint32, error) {
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return peer.Uid, nil
}

// tcpUser returns the user of the socket that is connected from client to server.
func tcpUser(client, server netip.AddrPort) (uint32, error) {
	uid, err := askSockDiag(client, server)
	if err != nil && !errors.Is(err, errNoSocket) {
		// Some sandboxes and kernels lack sock_diag(7). The table is the slower way, because it lists all sockets.
		return searchTables(client, server)
	}
	return uid, err
}

// socketID is inet_diag_sockid of sock_diag(7).
type socketID struct {
	Ports     [2][2]byte // source and destination, big-endian
	Addresses [2][16]byte
	Interface uint32
	Cookie    [2]uint32
}

// diagRequest is a netlink message with an inet_diag_req_v2.
type diagRequest struct {
	Header           unix.NlMsghdr
	Family, Protocol uint8
	_                [2]uint8
	States           uint32
	ID               socketID
}

// diagResponse is a netlink message with an inet_diag_msg.
type diagResponse struct {
	Header     unix.NlMsghdr
	_          [4]uint8
	ID         socketID
	_          [3]uint32
	UID, Inode uint32
}

func newDiagRequest(client, server netip.AddrPort) diagRequest {
	const all = ^uint32(0)
	r := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: all, ID: socketID{Cookie: [2]uint32{all, all}}}
	r.Header = unix.NlMsghdr{Len: uint32(binary.Size(r)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if client.Addr().Is4() {
		r.Family = unix.AF_INET
	}
	for i, end := range []netip.AddrPort{client, server} {
		binary.BigEndian.PutUint16(r.ID.Ports[i][:], end.Port())
		copy(r.ID.Addresses[i][:], end.Addr().AsSlice())
	}
	return r
}

func askSockDiag(client, server netip.AddrPort) (uint32, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Close(fd) }()
	request := newDiagRequest(client, server)
	message, _ := binary.Append(nil, binary.NativeEndian, request) // it has a fixed size
	if err := unix.Sendto(fd, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return 0, err
	}
	message = make([]byte, 1024)
	if _, _, err := unix.Recvfrom(fd, message, unix.MSG_DONTWAIT); err != nil { // the kernel has responded within Sendto
		return 0, err
	}
	var r diagResponse
	_, _ = binary.Decode(message, binary.NativeEndian, &r) // the buffer is long enough
	switch {
	case r.Header.Type != unix.SOCK_DIAG_BY_FAMILY: // the same error means "no such socket" and "no such module"
		return 0, unix.ENOENT
	case r.Inode == 0, r.ID.Ports != request.ID.Ports: // without a connection, the kernel returns a listener at the client's port
		return 0, errNoSocket
	}
	return r.UID, nil
}

func searchTables(client, server netip.AddrPort) (uint32, error) {
	if uid, err := searchTable("/proc/net/tcp", client, server); err == nil {
		return uid, nil
	}
	as6 := func(a netip.AddrPort) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port())
	}
	return searchTable("/proc/net/tcp6", as6(client), as6(server))
}

func searchTable(path string, client, server netip.AddrPort) (uint32, error) {
	const uidColumn, inodeColumn = 7, 9
	table, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer table.Close()
	ends := ": " + asInTable(client) + " " + asInTable(server) + " "
	for lines := bufio.NewScanner(table); lines.Scan(); {
		if !strings.Contains(lines.Text(), ends) {
			continue
		}
		if columns := strings.Fields(lines.Text()); len(columns) > inodeColumn && columns[inodeColumn] != "0" {
			uid, err := strconv.ParseUint(columns[uidColumn], 10, 32)
			return uint32(uid), err
		}
	}
	return 0, errNoSocket
}

func asInTable(a netip.AddrPort) string {
	var text []byte
	for word := range slices.Chunk(a.Addr().AsSlice(), 4) {
		text = fmt.Appendf(text, "%08X", binary.NativeEndian.Uint32(word))
	}
	return fmt.Sprintf("%s:%04X", text, a.Port())
}
