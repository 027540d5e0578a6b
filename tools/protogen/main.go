// Command protogen compiles the files in proto/ and runs the code generators on them. It stands in
// for protoc, so that contributors need only Go and all get the same output. tools/generate runs it
// from the tools directory.
//
//	protogen OUTPUT_DIR
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/pluginpb"
)

const (
	module   = "github.com/raftlease/raftlease"
	protoDir = "../proto"
)

// plugin is a protoc plugin, in the version that tools/go.mod requires.
type plugin struct {
	pkg       string
	parameter string
	dir       string // receives the files; relative to the output directory
}

var plugins = []plugin{
	{pkg: "google.golang.org/protobuf/cmd/protoc-gen-go", parameter: "module=" + module},
	{pkg: "connectrpc.com/connect/cmd/protoc-gen-connect-go", parameter: "module=" + module + ",simple"},
	{pkg: "./protoc-gen-openapi", dir: "docs"},
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: protogen OUTPUT_DIR")
		os.Exit(2)
	}
	if err := generate(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "protogen:", err)
		os.Exit(1)
	}
}

func generate(out string) error {
	req, err := compile()
	if err != nil {
		return err
	}
	for _, p := range plugins {
		if err := p.run(req, out); err != nil {
			return fmt.Errorf("run %s: %w", p.pkg, err)
		}
	}
	return nil
}

// compile returns the request that protoc would send to a plugin.
func compile() (*pluginpb.CodeGeneratorRequest, error) {
	names, err := fs.Glob(os.DirFS(protoDir), "raftlease/v1/*.proto")
	if err != nil {
		return nil, err
	}
	compiler := protocompile.Compiler{
		Resolver:       protocompile.WithStandardImports(&protocompile.SourceResolver{ImportPaths: []string{protoDir}}),
		SourceInfoMode: protocompile.SourceInfoStandard,
	}
	files, err := compiler.Compile(context.Background(), names...)
	if err != nil {
		return nil, err
	}
	req := &pluginpb.CodeGeneratorRequest{FileToGenerate: names}
	added := map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		if added[file.Path()] {
			return
		}
		added[file.Path()] = true
		for i := range file.Imports().Len() { // plugins expect each file after its imports
			add(file.Imports().Get(i).FileDescriptor)
		}
		req.ProtoFile = append(req.ProtoFile, protodesc.ToFileDescriptorProto(file))
	}
	for _, file := range files {
		add(file)
	}
	return req, nil
}

// run sends req to the plugin and writes the generated files below out.
func (p plugin) run(req *pluginpb.CodeGeneratorRequest, out string) error {
	req.Parameter = &p.parameter
	input, err := proto.Marshal(req)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "run", p.pkg)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return err
	}
	var resp pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(output, &resp); err != nil {
		return err
	}
	if resp.Error != nil {
		return errors.New(resp.GetError())
	}
	for _, file := range resp.File {
		path := filepath.Join(out, p.dir, file.GetName())
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, []byte(file.GetContent()), 0o644); err != nil {
			return err
		}
	}
	return nil
}
