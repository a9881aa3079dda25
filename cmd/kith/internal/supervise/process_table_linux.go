package supervise

import (
	"bytes"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// listProcesses returns the processes of a session, without those in the groups of this process and
// its parent.
func listProcesses(session int) (all []processInfo) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return nil // /proc is missing, or has the IDs of another namespace
	}
	if session == ownSession {
		session, _ = unix.Getsid(0)
	}
	ownGroup := unix.Getpgrp()
	parentGroup, _ := unix.Getpgid(os.Getppid())

	for _, id := range processIDs() {
		if its, err := unix.Getsid(id); err != nil || its != session {
			continue
		}
		// To kill(2), the group IDs 0 and 1 have special meanings.
		if p, ok := readProcess(id); ok && p.group > 1 && p.group != ownGroup && p.group != parentGroup {
			environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", id)) // empty for another user
			p.mark, p.holder = lookUp(environment, markVariable), lookUp(environment, socketVariable) != ""
			all = append(all, p)
		}
	}
	return all
}

// allEnded reports whether all processes of a group have ended, although their parent has not
// waited for them yet. In a container, process 1 may never do so.
func allEnded(group int) bool {
	ids := processIDs()
	for _, id := range ids {
		if p, ok := readProcess(id); ok && p.group == group {
			return false
		}
	}
	return len(ids) > 0
}

// processIDs returns the IDs of all processes, or none without /proc.
func processIDs() (ids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		if id, err := strconv.Atoi(entry.Name()); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// readProcess returns a process without the fields that come from its environment. It returns false
// if the process has ended.
func readProcess(id int) (processInfo, bool) {
	// The fields follow "PID (NAME)", where NAME may contain anything.
	const state, parent, group, started = 0, 1, 2, 19
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", id))
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
	if len(fields) <= started || bytes.ContainsAny(fields[state], "ZX") {
		return processInfo{}, false
	}

	p := processInfo{id: id, started: string(fields[started])}
	p.parent, _ = strconv.Atoi(string(fields[parent]))
	p.group, _ = strconv.Atoi(string(fields[group]))
	return p, true
}

// lookUp returns the value of a variable with which a process was started, or "".
func lookUp(environment []byte, name string) string {
	for variable := range bytes.SplitSeq(environment, []byte{0}) {
		if value, ok := bytes.CutPrefix(variable, []byte(name+"=")); ok {
			return string(value)
		}
	}
	return ""
}
