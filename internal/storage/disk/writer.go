package disk

// Writer writes to files and waits for the disk, for one caller at a time. Its zero value is ready; Close it.
//
// On Linux, a thread outside of Go's scheduler does small writes that are synced. A goroutine in a
// system call occupies one of Go's few processors, so the goroutines that it has just woken wait. It
// also wakes the runtime's monitor, which then polls every 20 µs. A goroutine that waits for the thread
// does neither; bench/README.md has the gain.
//
// All other writes, and those to files that [System] did not open, run on the goroutine of the caller.
type Writer struct {
	thread *thread // nil before the first use, and if it cannot be started
	begun  bool
}

// Write is f.WriteAt and, with sync, f.Sync, which also covers earlier writes to f. It blocks until both are done, and does
// not keep b.
func (w *Writer) Write(f File, b []byte, off int64, sync bool) error {
	if own, ok := f.(file); ok && sync && len(b) > 0 && len(b) <= maxThreadWrite {
		if !w.begun {
			w.thread, w.begun = startThread(), true
		}
		if w.thread != nil {
			return w.thread.write(own.File, b, off)
		}
	}
	if len(b) > 0 {
		if _, err := f.WriteAt(b, off); err != nil {
			return err
		}
	}
	if !sync {
		return nil
	}
	return f.Sync()
}

// Close stops the thread and waits for its end. It must not be called while Write runs. Write can be called again
// afterwards.
func (w *Writer) Close() {
	if w.thread != nil {
		w.thread.close()
		w.thread, w.begun = nil, false
	}
}

// maxThreadWrite is the size of the largest write, in bytes, that is copied to the thread.
const maxThreadWrite = 64 << 10
