// fuse-folder mounts a folder a second time, as a file system that refuses some calls. It unmounts when its stdin ends.
//
//	fuse-folder FOLDER MOUNT link=22 rename=13
//
// Each number is what the call is refused with. The kernel takes 1 to 511. With "linked" the link is made all the same.
//
//	fuse-folder FOLDER MOUNT states=STATES
//
// Refuses nothing, and writes into the folder STATES what a power failure could leave, after each call (see power.go).
//
//	fuse-folder FOLDER MOUNT hang=BYTES
//
// Stops responding when that many bytes have been written (see hang.go).
//
//	fuse-folder FOLDER MOUNT rate=BYTES bsize=BYTES
//
// Writes that many bytes a second, and reports that transfer size (see slow.go).
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

var refused = map[string]syscall.Errno{}

type node struct{ fs.LoopbackNode }

func (n *node) Link(ctx context.Context, target fs.InodeEmbedder, name string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	if errno, ok := refused["link"]; ok {
		return nil, errno
	}
	inode, errno := n.LoopbackNode.Link(ctx, target, name, out)
	if lost, ok := refused["linked"]; ok {
		return nil, lost
	}
	return inode, errno
}

func (n *node) Rename(ctx context.Context, name string, parent fs.InodeEmbedder, newName string, flags uint32) syscall.Errno {
	if errno, ok := refused["rename"]; ok {
		return errno
	}
	return n.LoopbackNode.Rename(ctx, name, parent, newName, flags)
}

func (n *node) Setattr(ctx context.Context, file fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if errno, ok := refused["chmod"]; ok && in.Valid&fuse.FATTR_MODE != 0 {
		return errno
	}
	return n.LoopbackNode.Setattr(ctx, file, in, out)
}

// openFolder is a folder with a sync of its own.
type openFolder struct {
	fs.FileReaddirenter
	fs.FileReleasedirer
	fs.FileSeekdirer
	sync func() syscall.Errno
}

func (f openFolder) Fsyncdir(context.Context, uint32) syscall.Errno { return f.sync() }

func (n *node) OpendirHandle(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	handle, flags, errno := n.LoopbackNode.OpendirHandle(ctx, flags)
	refusal, ok := refused["fsyncdir"]
	if !ok || errno != 0 {
		return handle, flags, errno
	}
	sync := func() syscall.Errno { return refusal }
	return openFolder{handle.(fs.FileReaddirenter), handle.(fs.FileReleasedirer), handle.(fs.FileSeekdirer), sync}, flags, 0
}

func main() {
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP) // else the mount would stay, and hang
	if err := serve(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve(folder, mount string, refusals []string) error {
	var recorder *disk
	hangAfter := -1
	var share slow
	for _, refusal := range refusals {
		call, number, _ := strings.Cut(refusal, "=")
		if call == "states" {
			var err error
			if recorder, err = newDisk(folder, number); err != nil {
				return err
			}
			continue
		}
		value, err := strconv.Atoi(number)
		if err != nil {
			return err
		}
		if call == "hang" {
			hangAfter = value
			continue
		}
		if call == "rate" {
			share.rate = value
			continue
		}
		if call == "bsize" {
			share.bsize = uint32(value)
			continue
		}
		refused[call] = syscall.Errno(value)
	}
	var stat syscall.Stat_t
	if err := syscall.Stat(folder, &stat); err != nil {
		return err
	}
	root := &fs.LoopbackRoot{Path: folder, Dev: uint64(stat.Dev)}
	root.NewNode = func(data *fs.LoopbackRoot, _ *fs.Inode, _ string, _ *syscall.Stat_t) fs.InodeEmbedder {
		if recorder != nil {
			return &recorded{node{fs.LoopbackNode{RootData: data}}, recorder}
		}
		return &node{fs.LoopbackNode{RootData: data}}
	}
	root.RootNode = root.NewNode(root, nil, "", &stat)
	options := &fs.Options{
		MountOptions: fuse.MountOptions{AllowOther: true, DirectMountStrict: true, FsName: "etcd-upkeep-test"},
	}
	system := fs.NewNodeFS(root.RootNode, options)
	if hangAfter >= 0 {
		// Otherwise the kernel would write to the folder by itself.
		options.DisabledCapabilities = fuse.CAP_PASSTHROUGH
		wrapper := &hanging{RawFileSystem: system}
		wrapper.left.Store(int64(hangAfter))
		system = wrapper
	}
	if share.rate > 0 {
		options.DisabledCapabilities = fuse.CAP_PASSTHROUGH
		share.RawFileSystem = system
		system = &share
	}
	server, err := fuse.NewServer(system, mount, &options.MountOptions)
	if err != nil {
		return err
	}
	go server.Serve()
	if err := server.WaitMount(); err != nil {
		return err
	}
	fmt.Println("mounted")
	_, _ = io.Copy(io.Discard, os.Stdin)
	return syscall.Unmount(mount, syscall.MNT_DETACH)
}
