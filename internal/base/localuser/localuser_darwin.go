package localuser

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

func unixUser(fd int) (uint32, error) {
	peer, err := unix.GetsockoptXucred(fd, unix.SOL_LOCAL, unix.LOCAL_PEERCRED)
	if err != nil {
		return 0, err
	}
	return peer.Uid, nil
}

// The list of sockets that netstat reads is a header and then records, each of which begins with its length
// and its kind. A socket has an xinpcb_n (XNU's netinet/in_pcb.h), followed by an xsocket_n (sys/socketvar.h).
const (
	listHeaderBytes       = 24
	socketKind, inpcbKind = 0x01, 0x10

	foreignPortAt, localPortAt, versionAt, foreignAddressAt, localAddressAt, inpcbBytes = 16, 18, 44, 48, 64, 80
	isIPv4                                                                              = 0x01

	uidAt = 64
)

// tcpUser returns the user of the socket that is connected from client to server.
func tcpUser(client, server netip.AddrPort) (uint32, error) {
	list, err := unix.SysctlRaw("net.inet.tcp.pcblist_n")
	if err != nil {
		return 0, err
	}
	found := false
	for at := listHeaderBytes; at+8 <= len(list); {
		length, kind := int(binary.NativeEndian.Uint32(list[at:])), binary.NativeEndian.Uint32(list[at+4:])
		if length < 8 || at+length > len(list) {
			break
		}
		record := list[at : at+length]
		switch {
		case kind == inpcbKind && length >= inpcbBytes:
			found = endOf(record, localAddressAt, localPortAt) == client && endOf(record, foreignAddressAt, foreignPortAt) == server
		case kind == socketKind && found && length >= uidAt+4:
			return binary.NativeEndian.Uint32(record[uidAt:]), nil
		}
		at += (length + 7) &^ 7
	}
	return 0, errNoSocket
}

func endOf(inpcb []byte, addressAt, portAt int) netip.AddrPort {
	address := netip.AddrFrom16([16]byte(inpcb[addressAt:]))
	if inpcb[versionAt]&isIPv4 != 0 {
		address = netip.AddrFrom4([4]byte(inpcb[addressAt+12:]))
	}
	return netip.AddrPortFrom(address, binary.BigEndian.Uint16(inpcb[portAt:]))
}
