package main

import (
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// slow writes one request at a time, at a fixed rate.
type slow struct {
	fuse.RawFileSystem
	rate  int
	bsize uint32
	mutex sync.Mutex
	done  time.Time
}

func (s *slow) Writev(cancel <-chan struct{}, in *fuse.WriteIn, data [][]byte) (uint32, fuse.Status) {
	s.mutex.Lock()
	// A short credit makes up for sleeps that take too long.
	if earliest := time.Now().Add(-5 * time.Millisecond); s.done.Before(earliest) {
		s.done = earliest
	}
	s.done = s.done.Add(time.Duration(in.Size) * time.Second / time.Duration(s.rate))
	time.Sleep(time.Until(s.done))
	s.mutex.Unlock()
	return s.RawFileSystem.Writev(cancel, in, data)
}

func (s *slow) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	status := s.RawFileSystem.StatFs(cancel, in, out)
	if s.bsize > 0 {
		out.Bsize = s.bsize
	}
	return status
}
