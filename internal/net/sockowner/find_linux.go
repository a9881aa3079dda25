package sockowner

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Supported reports whether this system says who owns a socket.
const Supported = true

const (
	sockDiagByFamily = 20 // the type of netlink message; see sock_diag(7)
	tcpListen        = 10 // the state of a listener
)

// find asks sock_diag, whose cost does not grow with the number of sockets. A systemd unit may
// forbid netlink, and a kernel without the module tcp_diag finds nothing. So without an answer,
// find reads the tables.
func find(id socketID) (socket, error) {
	if s, err := findByDiag(id); err == nil {
		return s, nil
	}
	return findInTables(id)
}

// diagSocketID is struct inet_diag_sockid. Ports and addresses are in network byte order.
type diagSocketID struct {
	LocalPort, RemotePort [2]byte
	Local, Remote         [16]byte
	Interface             uint32
	Cookie                [2]uint32
}

// diagRequest is a netlink message with a struct inet_diag_req_v2.
type diagRequest struct {
	Header           syscall.NlMsghdr
	Family, Protocol uint8
	_                [2]uint8
	States           uint32
	ID               diagSocketID
}

// diagReply is a netlink message with a struct inet_diag_msg.
type diagReply struct {
	Header        syscall.NlMsghdr
	Family, State uint8
	_             [2]uint8
	ID            diagSocketID
	_             [3]uint32
	User, Inode   uint32
}

func newDiagRequest(id socketID) []byte {
	const all = ^uint32(0)
	r := diagRequest{Family: syscall.AF_INET6, Protocol: syscall.IPPROTO_TCP, States: all}
	r.Header = syscall.NlMsghdr{Len: uint32(binary.Size(r)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST}
	if id.local.Addr().Is4() {
		r.Family = syscall.AF_INET
	}

	r.ID.Cookie = [2]uint32{all, all} // none
	binary.BigEndian.PutUint16(r.ID.LocalPort[:], id.local.Port())
	binary.BigEndian.PutUint16(r.ID.RemotePort[:], id.remote.Port())
	copy(r.ID.Local[:], id.local.Addr().AsSlice())
	copy(r.ID.Remote[:], id.remote.Addr().AsSlice())

	message, _ := binary.Append(nil, binary.NativeEndian, r) // r has a fixed size
	return message
}

var errNotFound = errors.New("sock_diag has found no such socket")

func findByDiag(id socketID) (socket, error) {
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return socket{}, err
	}
	defer syscall.Close(fd)

	if err := syscall.Sendto(fd, newDiagRequest(id), 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return socket{}, err
	}
	message := make([]byte, 1024)
	n, _, err := syscall.Recvfrom(fd, message, syscall.MSG_DONTWAIT) // the kernel has replied during Sendto
	if err != nil {
		return socket{}, err
	}

	// In place of a connection that does not exist, the kernel returns the listener at its port.
	var r diagReply
	_, err = binary.Decode(message[:n], binary.NativeEndian, &r)
	if err != nil || r.Header.Type != sockDiagByFamily || (r.State == tcpListen) != id.listens() {
		return socket{}, errNotFound
	}
	return socket{user: r.User, inode: uint64(r.Inode)}, nil
}

// findInTables reads /proc. A socket of IPv6 can have an address of IPv4, so it reads both tables.
func findInTables(id socketID) (socket, error) {
	s, err := findInFile("/proc/self/net/tcp", id)
	if err != nil || s.inode != 0 {
		return s, err
	}

	s, err = findInFile("/proc/self/net/tcp6", id)
	if errors.Is(err, fs.ErrNotExist) { // IPv6 is off
		return socket{}, nil
	}
	return s, err
}

func findInFile(path string, id socketID) (socket, error) {
	f, err := os.Open(path)
	if err != nil {
		return socket{}, err
	}
	defer f.Close()
	return findInTable(f, id)
}

// The columns of /proc/net/tcp and tcp6.
const localColumn, remoteColumn, stateColumn, userColumn, inodeColumn = 1, 2, 3, 7, 9

// findSenders returns the sockets at an address whose requests a server may still be handling.
func findSenders(addr netip.AddrPort) (all []socket, err error) {
	const timeWait, listen = "06", "0A"

	for _, path := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		table, err := os.ReadFile(path)
		if err != nil && !(errors.Is(err, fs.ErrNotExist) && strings.HasSuffix(path, "6")) { // IPv6 may be off
			return nil, err
		}

		for line := range strings.Lines(string(table)) {
			row := strings.Fields(line)
			if len(row) <= inodeColumn || !addr.IsValid() || tableAddr(row[localColumn]) != addr ||
				row[stateColumn] == timeWait || row[stateColumn] == listen {
				continue
			}

			s, err := socketInRow(row)
			if err != nil {
				return nil, err
			}
			all = append(all, s)
		}
	}
	return all, nil
}

func socketInRow(row []string) (s socket, err error) {
	_, err = fmt.Sscan(row[userColumn]+" "+row[inodeColumn], &s.user, &s.inode)
	return s, err
}

// findInTable searches the text of /proc/net/tcp or tcp6.
func findInTable(table io.Reader, id socketID) (socket, error) {
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		row := strings.Fields(lines.Text())
		if len(row) <= inodeColumn || !id.matches(tableAddr(row[localColumn]), tableAddr(row[remoteColumn]), row[stateColumn] == "0A") {
			continue
		}

		if s, err := socketInRow(row); err != nil || s.inode != 0 {
			return s, err
		}
	}
	return socket{}, lines.Err()
}

// matches reports whether a row of a table is about this socket.
func (id socketID) matches(local, remote netip.AddrPort, listens bool) bool {
	if !id.listens() {
		return id == socketID{local, remote}
	}
	return listens && (local == id.local || local.Port() == id.local.Port() && local.Addr().IsUnspecified())
}

// tableAddr parses an address of a table: words of 32 bits in the machine's byte order, a colon and
// the port, all hexadecimal. It returns zero for other text.
func tableAddr(text string) netip.AddrPort {
	words, digits, _ := strings.Cut(text, ":")
	var raw []byte
	for ; len(words) >= 8; words = words[8:] {
		word, err := strconv.ParseUint(words[:8], 16, 32)
		if err != nil {
			return netip.AddrPort{}
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}

	ip, ok := netip.AddrFromSlice(raw)
	port, err := strconv.ParseUint(digits, 16, 16)
	if !ok || err != nil {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port))
}
