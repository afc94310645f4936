package main

import (
	"sync/atomic"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// hanging stops responding after a number of written bytes. As on a hard NFS mount, a call then ends only with its thread.
type hanging struct {
	fuse.RawFileSystem
	left atomic.Int64
}

func (h *hanging) serve(cancel <-chan struct{}, call func() fuse.Status) fuse.Status {
	if h.left.Load() > 0 {
		return call()
	}
	<-cancel
	return fuse.EINTR
}

func (h *hanging) Writev(cancel <-chan struct{}, in *fuse.WriteIn, data [][]byte) (uint32, fuse.Status) {
	if h.left.Add(-int64(in.Size)) > 0 {
		return h.RawFileSystem.Writev(cancel, in, data)
	}
	<-cancel
	return 0, fuse.EINTR
}

func (h *hanging) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return h.serve(cancel, func() fuse.Status { return h.RawFileSystem.Lookup(cancel, in, name, out) })
}

func (h *hanging) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return h.serve(cancel, func() fuse.Status { return h.RawFileSystem.OpenDir(cancel, in, out) })
}

func (h *hanging) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return h.serve(cancel, func() fuse.Status { return h.RawFileSystem.Fsync(cancel, in) })
}
