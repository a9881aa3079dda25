package scrape

import "github.com/prometheus/procfs"

// process sends the metrics of this process. It omits those that /proc does not show.
func (o *output) process() {
	self, err := procfs.Self()
	if err != nil {
		return
	}

	if stat, err := self.Stat(); err == nil {
		counter(o, "process_cpu_seconds_total", "CPU time of the process, in user and kernel mode.", stat.CPUTime())
		gauge(o, "process_resident_memory_bytes", "Resident memory of the process.", stat.ResidentMemory())
		gauge(o, "process_virtual_memory_bytes", "Virtual memory of the process.", stat.VirtualMemory())
		if began, err := stat.StartTime(); err == nil {
			gauge(o, "process_start_time_seconds", "Unix time at which the process has started.", began)
		}
	}
	if open, err := self.FileDescriptorsLen(); err == nil {
		gauge(o, "process_open_fds", "Open file descriptors.", open)
	}
	if limits, err := self.Limits(); err == nil {
		gauge(o, "process_max_fds", "Limit of open file descriptors.", limits.OpenFiles)
		gauge(o, "process_virtual_memory_max_bytes", "Limit of virtual memory.", limits.AddressSpace)
	}
	if traffic, err := self.Netstat(); err == nil && traffic.InOctets != nil && traffic.OutOctets != nil {
		counter(o, "process_network_receive_bytes_total", "Bytes received in the network namespace of the process.", *traffic.InOctets)
		counter(o, "process_network_transmit_bytes_total", "Bytes sent in the network namespace of the process.", *traffic.OutOctets)
	}
}
