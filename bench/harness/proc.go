package harness

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// CPUTime returns the user and system time that the processes have used. It needs Linux.
func CPUTime(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		// This is the clock of clock_getcpuclockid(3). /proc counts only in ticks of 10 ms.
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|2), &used); err != nil {
			return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}

// IdleCPU returns the CPU usage of the processes during window, in percent of one CPU.
func IdleCPU(pids []int, window time.Duration) (float64, error) {
	before, err := CPUTime(pids)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	time.Sleep(window)
	after, err := CPUTime(pids)
	return 100 * (after - before).Seconds() / time.Since(start).Seconds(), err
}

// AnonMemory returns the anonymous resident memory of a process in bytes. It does not include mapped
// files, such as etcd's database.
func AnonMemory(pid int) (int64, error) {
	kib, err := ProcStatus(pid, "RssAnon")
	return kib << 10, err
}

// ProcStatus returns a numeric field of /proc/pid/status. Memory sizes are in KiB.
func ProcStatus(pid int, field string) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, fmt.Errorf("process status needs Linux's /proc: %w", err)
	}
	for line := range strings.Lines(string(status)) {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			return strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
		}
	}
	return 0, fmt.Errorf("/proc/%d/status has no field %s", pid, field)
}
