package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// clockTick is the unit of CPU times in /proc (USER_HZ).
const clockTick = time.Second / 100

// CPUTime returns the user and system time that the processes have used.
func CPUTime(pids []int) (sum time.Duration, err error) {
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, fmt.Errorf("CPU times need Linux's /proc: %w", err)
		}
		used, err := parseStat(string(stat))
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// parseStat returns the sum of utime and stime, the 14th and 15th field of /proc/pid/stat. The second
// field is the program's name in parentheses, which may contain any character.
func parseStat(stat string) (time.Duration, error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 13 {
		return 0, fmt.Errorf("/proc/pid/stat: too short: %q", stat)
	}
	var used time.Duration
	for _, field := range fields[11:13] {
		ticks, err := strconv.ParseUint(field, 10, 63)
		if err != nil {
			return 0, fmt.Errorf("/proc/pid/stat: %w", err)
		}
		used += time.Duration(ticks) * clockTick
	}
	return used, nil
}

// ThreadTime returns the CPU time of the present threads of a process. It is exact, whereas CPUTime
// counts in ticks.
func ThreadTime(pid int) (sum time.Duration, err error) {
	names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if len(names) == 0 {
		return 0, fmt.Errorf("exact CPU times need Linux's /proc/%d/schedstat", pid)
	}

	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return 0, err
		}
		var used time.Duration
		if _, err := fmt.Sscanf(string(text), "%d", &used); err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		sum += used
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
