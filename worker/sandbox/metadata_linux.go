// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// Rule priorities: after the local table (0) and before other routing rules.
const (
	priorityAllow    = 5 // jumps to priorityResume
	priorityProhibit = 6
	priorityResume   = 7 // a no-op as the jump target
)

// routingRule is a policy routing rule for a range of UIDs. It is evaluated per route rather than per
// packet, and needs no daemon. A packet filter would work too, but there are several kinds, and other
// software flushes their rules.
type routingRule struct {
	addr     netip.Addr
	all      bool // every address of its family
	priority uint32
	action   uint8
	protocol uint8  // 0: all
	port     uint16 // 0: all
	first    uint32 // user ids
	last     uint32
}

func metadataRules(first, last uint32) []routingRule {
	var out []routingRule
	for _, a := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		out = append(out, routingRule{addr: a, all: true, priority: priorityResume, action: unix.FR_ACT_NOP, first: first, last: last})
	}
	for _, d := range destinations {
		base := routingRule{addr: netip.MustParseAddr(d.addr), priority: priorityProhibit, action: unix.FR_ACT_PROHIBIT, first: first, last: last}
		if d.dns {
			for _, proto := range []uint8{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
				r := base
				r.priority, r.action, r.protocol, r.port = priorityAllow, unix.FR_ACT_GOTO, proto, 53
				out = append(out, r)
			}
		}
		if len(d.ports) == 0 {
			out = append(out, base)
		}
		for _, port := range d.ports {
			r := base
			r.protocol, r.port = unix.IPPROTO_TCP, port
			out = append(out, r)
		}
	}
	return out
}

// blockMetadata makes the metadata services unreachable for the user ids. The rules stay when the
// worker ends: they affect only task UIDs, and tasks that outlive a killed worker must stay blocked.
func blockMetadata(first, last uint32) error {
	return changeRules(first, last, unix.RTM_NEWRULE, unix.NLM_F_CREATE|unix.NLM_F_EXCL, unix.EEXIST)
}

// allowMetadata takes away rules that an earlier worker has left.
func allowMetadata(first, last uint32) error {
	return changeRules(first, last, unix.RTM_DELRULE, 0, unix.ENOENT)
}

func changeRules(first, last uint32, kind uint16, flags uint16, done error) error {
	nl, err := openRouteSocket()
	if err != nil {
		return err
	}
	defer nl.close()
	for _, r := range metadataRules(first, last) {
		err := nl.call(r.message(kind, flags))
		// Without IPv6 nothing is reached by it.
		if err != nil && !errors.Is(err, done) && (r.addr.Is4() || !errors.Is(err, unix.EAFNOSUPPORT) && !errors.Is(err, unix.EOPNOTSUPP)) {
			return fmt.Errorf("rule for %s: %w", r.addr, err)
		}
	}
	return nil
}

// checkMetadata asks the kernel for the route that a task would take.
func checkMetadata(uid uint32) error {
	nl, err := openRouteSocket()
	if err != nil {
		return err
	}
	defer nl.close()
	for _, d := range destinations {
		if len(d.ports) > 0 {
			continue // a route is asked for without a port
		}
		addr := netip.MustParseAddr(d.addr)
		err := nl.call(routeQuery(addr, uid))
		if err == nil {
			return fmt.Errorf("%s is still reachable: another rule, or an address of this machine, comes before", addr)
		}
		if addr.Is4() && !errors.Is(err, unix.EACCES) && !errors.Is(err, unix.ENETUNREACH) && !errors.Is(err, unix.EHOSTUNREACH) {
			return fmt.Errorf("route to %s: %w", addr, err)
		}
	}
	return nil
}

// routeSocket is a socket to the kernel's routing.
type routeSocket struct {
	fd  int
	seq uint32
}

func openRouteSocket() (*routeSocket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, os.NewSyscallError("netlink socket", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		_ = unix.Close(fd) // holds no data
		return nil, os.NewSyscallError("netlink bind", err)
	}
	return &routeSocket{fd: fd}, nil
}

func (n *routeSocket) close() { _ = unix.Close(n.fd) } // holds no data

// call sends a request and blocks for the kernel's answer, which it gives at
// once; an error is the kernel's.
func (n *routeSocket) call(msg []byte) error {
	n.seq++
	binary.NativeEndian.PutUint32(msg[8:], n.seq)
	if err := unix.Sendto(n.fd, msg, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return os.NewSyscallError("netlink send", err)
	}
	buf := make([]byte, 8192)
	for {
		size, _, err := unix.Recvfrom(n.fd, buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return os.NewSyscallError("netlink receive", err)
		}
		if size < unix.NLMSG_HDRLEN || binary.NativeEndian.Uint32(buf[8:]) != n.seq {
			continue
		}
		if binary.NativeEndian.Uint16(buf[4:]) != unix.NLMSG_ERROR {
			return nil // the route that was asked for
		}
		if size < unix.NLMSG_HDRLEN+4 {
			return errors.New("netlink: short answer")
		}
		if code := int32(binary.NativeEndian.Uint32(buf[unix.NLMSG_HDRLEN:])); code != 0 {
			return unix.Errno(-code)
		}
		return nil
	}
}

func addressFamily(a netip.Addr) uint8 {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// message is a struct nlmsghdr, a struct fib_rule_hdr and its attributes.
func (r routingRule) message(kind, flags uint16) []byte {
	m := netlinkHeader(kind, flags|unix.NLM_F_ACK)
	if r.all {
		m = append(m, addressFamily(r.addr), 0, 0, 0, 0, 0, 0, r.action, 0, 0, 0, 0)
	} else {
		m = append(m, addressFamily(r.addr), uint8(r.addr.BitLen()), 0, 0, 0, 0, 0, r.action, 0, 0, 0, 0)
		m = appendAttribute(m, unix.FRA_DST, r.addr.AsSlice())
	}
	if r.action == unix.FR_ACT_GOTO {
		m = appendAttribute(m, unix.FRA_GOTO, binary.NativeEndian.AppendUint32(nil, priorityResume))
	}
	m = appendAttribute(m, unix.FRA_PRIORITY, binary.NativeEndian.AppendUint32(nil, r.priority))
	ids := binary.NativeEndian.AppendUint32(nil, r.first)
	m = appendAttribute(m, unix.FRA_UID_RANGE, binary.NativeEndian.AppendUint32(ids, r.last))
	if r.protocol != 0 {
		m = appendAttribute(m, unix.FRA_IP_PROTO, []byte{r.protocol})
	}
	if r.port != 0 {
		ports := binary.NativeEndian.AppendUint16(nil, r.port)
		m = appendAttribute(m, unix.FRA_DPORT_RANGE, binary.NativeEndian.AppendUint16(ports, r.port))
	}
	return withLength(m)
}

// routeQuery asks for the route of a user id.
func routeQuery(addr netip.Addr, uid uint32) []byte {
	m := netlinkHeader(unix.RTM_GETROUTE, 0)
	m = append(m, addressFamily(addr), uint8(addr.BitLen()), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)
	m = appendAttribute(m, unix.RTA_DST, addr.AsSlice())
	m = appendAttribute(m, unix.RTA_UID, binary.NativeEndian.AppendUint32(nil, uid))
	return withLength(m)
}

func netlinkHeader(kind, flags uint16) []byte {
	m := make([]byte, unix.NLMSG_HDRLEN, 128)
	binary.NativeEndian.PutUint16(m[4:], kind)
	binary.NativeEndian.PutUint16(m[6:], flags|unix.NLM_F_REQUEST)
	return m
}

func appendAttribute(m []byte, kind uint16, value []byte) []byte {
	m = binary.NativeEndian.AppendUint16(m, uint16(unix.SizeofRtAttr+len(value)))
	m = binary.NativeEndian.AppendUint16(m, kind)
	m = append(m, value...)
	for len(m)%unix.RTA_ALIGNTO != 0 {
		m = append(m, 0)
	}
	return m
}

func withLength(m []byte) []byte {
	binary.NativeEndian.PutUint32(m, uint32(len(m)))
	return m
}
