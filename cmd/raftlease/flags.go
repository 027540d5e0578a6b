package main

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"os"
	"os/user"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/internal/input"
)

// A normalizer rewrites a value as a person typed it into the one spelling that the flag's own
// parser expects. Its errors are a spellingError's cause, and begin with "want".
type normalizer func(text string) (string, error)

// normalized is a flag value that passes its input through a normalizer, whether that comes from
// the command line or from an environment variable.
type normalized struct {
	pflag.Value
	normalize normalizer
}

// Set implements pflag.Value.
func (v normalized) Set(text string) error {
	text, err := v.normalize(text)
	if err == nil {
		err = v.Value.Set(text)
	}
	if errors.Is(err, strconv.ErrRange) || errors.Is(err, strconv.ErrSyntax) { // a whole number that the type cannot hold
		err = errOutOfRange
	}
	if err != nil {
		return spellingError{err}
	}
	return nil
}

// spellingError says how a flag's value has to be written.
type spellingError struct{ error }

var (
	errOutOfRange = errors.New("want a whole number from 0 to 9223372036854775807")
	errInteger    = errors.New("want a whole number without a unit, such as 100000")
	errSize       = errors.New("want a size, such as 16MiB, 1.5GB or 16777216")
	errBool       = errors.New("want true, false or no value")
)

// normalizeFlags gives every flag of cmd and its subcommands a normalizer.
func normalizeFlags(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if _, done := f.Value.(normalized); done || f.Name == "data" { // data is stored byte for byte
			return
		}
		f.Value = normalized{f.Value, normalizerOf(f)}
		if f.DefValue == "0s" || f.DefValue == "[]" { // pflag recognizes only these two by the value's type
			f.DefValue = ""
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		normalizeFlags(sub)
	}
}

var (
	pathFlag     = regexp.MustCompile(`^((.*-)?(file|dir)|tls-(cert|key|ca))$`)
	spacedEquals = regexp.MustCompile(`\s*=\s*`)
)

// normalizerOf chooses by a flag's name, its placeholder in the help, and its type.
func normalizerOf(f *pflag.Flag) normalizer {
	placeholder, _ := pflag.UnquoteUsage(f)
	switch kind := f.Value.Type(); {
	case f.Name == "addr":
		return always(func(text string) string { return strings.Join(input.Addresses(text), ",") })
	case f.Name == "peers":
		return always(func(text string) string {
			return strings.Join(input.List(spacedEquals.ReplaceAllString(text, "=")), ",")
		})
	case f.Name == "max-data":
		return normalizeSize
	case f.Name == "output", f.Name == "dialect", f.Name == "log-level", f.Name == "log-store":
		return always(normalizeKeyword)
	case f.Name == "on-lost": // a command line, whose quotes are its own
		return always(strings.TrimSpace)
	case pathFlag.MatchString(f.Name), placeholder == "file", placeholder == "dir":
		return normalizePath
	case kind == "duration":
		return normalizeDuration
	case kind == "slot":
		return normalizeSlot
	case kind == "bool":
		return normalizeBool
	case kind == "int", kind == "int64", kind == "uint", kind == "uint64":
		return normalizeInteger
	}
	return always(input.Value)
}

func always(f func(string) string) normalizer {
	return func(text string) (string, error) { return f(text), nil }
}

// normalizeArgs rewrites the positional arguments of cmd in place. Those that its usage line calls
// FILE or DIR are paths. The program that follows "--" in run stays as it is.
func normalizeArgs(cmd *cobra.Command, args []string) (err error) {
	if strings.Contains(cmd.Use, " -- ") {
		args = args[:max(cmd.ArgsLenAtDash(), 0)]
	}
	names := strings.Fields(cmd.Use)[1:]
	for i, arg := range args {
		if i >= len(names) || names[i] != "FILE" && names[i] != "DIR" {
			args[i] = input.Value(arg)
		} else if args[i], err = normalizePath(arg); err != nil {
			return fmt.Errorf("%s is %q, %w", names[i], arg, err)
		}
	}
	return nil
}

// normalizePath expands ~ and ~user, which no shell does in --dir=~/data or in a unit file.
//
// A path that exists exactly as it was typed is kept. Otherwise a node whose data directory has
// quotes or a ~ in its name would start with an empty one.
func normalizePath(text string) (string, error) {
	if _, err := os.Lstat(text); err == nil {
		return text, nil
	}
	path := input.Value(text)
	first := path[:strings.IndexAny(path+"/", "/"+string(os.PathSeparator))]
	switch name, tilde := strings.CutPrefix(first, "~"); {
	case !tilde:
	case name == "":
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("want a path without ~, such as /var/lib/raftlease: %w", err)
		}
		return home + path[len(first):], nil
	default:
		if u, err := user.Lookup(name); err == nil { // otherwise a shell keeps it, too
			return u.HomeDir + path[len(first):], nil
		}
	}
	return path, nil
}

func normalizeKeyword(text string) string {
	if text = strings.ToLower(input.Value(text)); text == "warning" {
		return "warn"
	}
	return text
}

func normalizeBool(text string) (string, error) {
	switch strings.ToLower(input.Value(text)) {
	case "true", "t", "1", "yes", "y", "on":
		return "true", nil
	case "false", "f", "0", "no", "n", "off":
		return "false", nil
	}
	return "", errBool
}

func normalizeDuration(text string) (string, error) {
	d, err := input.Duration(text)
	return d.String(), err
}

// normalizeSlot accepts a period as any duration, and a time with a space before the hour.
func normalizeSlot(text string) (string, error) {
	if period, err := normalizeDuration(text); err == nil {
		return period, nil
	}
	return strings.ReplaceAll(strings.Replace(input.Value(text), " ", "T", 1), " ", ""), nil
}

var (
	grouped  = regexp.MustCompile(`^[+-]?\d{1,3}([,_ ]\d{3})+$`)
	decimal  = regexp.MustCompile(`^[+-]?\d+(\.\d+)?([eE]\+?\d{1,2})?$`)
	dotGroup = regexp.MustCompile(`\.000$`) // 1.000 is one in some countries and a thousand in others
)

// normalizeInteger accepts digit groups, and the floating-point form in which Helm and jq print
// large numbers. A leading zero does not make a number octal.
func normalizeInteger(text string) (string, error) {
	text = input.Value(text)
	if grouped.MatchString(text) {
		text = strings.NewReplacer(",", "", "_", "", " ", "").Replace(text)
	}
	if !decimal.MatchString(text) {
		if n, ok := new(big.Int).SetString(text, 0); ok { // Go's own syntax, such as 0x10
			return n.String(), nil
		}
		return "", errInteger
	}
	if n, ok := new(big.Rat).SetString(text); ok && n.IsInt() && !dotGroup.MatchString(text) {
		return n.Num().String(), nil
	}
	return "", errInteger
}

// normalizeSize accepts a number of bytes, or a size with a decimal (MB, M) or binary (MiB, Mi) unit.
func normalizeSize(text string) (string, error) {
	if n, err := normalizeInteger(text); err == nil {
		return n, nil
	}
	text = input.Value(text)
	n, err := humanize.ParseBytes(text)
	// ParseBytes would read 1,5MB as 15 MB, and 1.5 as one byte.
	if err != nil || n > math.MaxInt64 || strings.Contains(text, ",") || decimal.MatchString(text) {
		return "", errSize
	}
	return strconv.FormatUint(n, 10), nil
}
