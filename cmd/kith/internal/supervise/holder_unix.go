//go:build unix

package supervise

import (
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

// socketVariable is the environment variable with the file descriptor of the holder's socket to its
// watchdog.
const socketVariable = "KITH_WATCHDOG_FD"

// ConnectWatchdog makes this process a holder. Call it once, before starting other processes. When
// the watchdog ends, the process gets SIGTERM.
func ConnectWatchdog() *Holder {
	fd, _ := strconv.Atoi(os.Getenv(socketVariable))
	os.Unsetenv(socketVariable)

	syscall.CloseOnExec(fd)
	signal.Ignore(syscall.SIGTTOU) // to write to the terminal, and to lend it, from the background

	group, _ := syscall.Getpgid(os.Getppid())
	conn := os.NewFile(uintptr(fd), "watchdog")
	orders := make(chan order, 16)
	go receiveOrders(conn, orders) // for as long as the process lives

	return &Holder{conn: conn, orders: orders, watchdogGroup: group}
}

// receiveOrders passes on the watchdog's orders until the watchdog ends.
func receiveOrders(conn *os.File, orders chan<- order) {
	next := make([]byte, 1)
	for {
		if _, err := conn.Read(next); err != nil {
			syscall.Kill(os.Getpid(), syscall.SIGTERM)
			return
		}

		select {
		case orders <- order(next[0]):
		default: // no supervisor is running
		}
	}
}

// obey carries out an order of the watchdog.
func (s *Supervisor) obey(o order) {
	switch {
	case o == suspendJobs:
		s.suspend()
		return
	case o == resumeJobs && s.suspended:
		s.resume()
	}

	s.report()
}

func (s *Supervisor) suspend() {
	s.suspended = true
	for _, group := range s.alive() {
		syscall.Kill(-group, syscall.SIGTSTP)
	}
}

// resume continues the jobs. The job that had the terminal gets it again, unless kith now runs in
// the background.
func (s *Supervisor) resume() {
	s.suspended = false

	groups := s.alive()
	s.terminal.lendAgain(groups)
	for _, group := range groups {
		syscall.Kill(-group, syscall.SIGCONT)
	}

	s.startNext()
}
