package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease/internal/input"
	"github.com/raftlease/raftlease/internal/nodeconfig"
)

// A normalizer rewrites a value as a person typed it into the one spelling that the flag's own parser expects.
// Its errors begin with "want", and become the cause of a spellingError.
type normalizer func(text string) (string, error)

// normalizedValue is a flag value that passes its input through a normalizer, whether the input comes from the
// command line or from an environment variable.
type normalizedValue struct {
	pflag.Value
	normalize normalizer
}

// Set implements pflag.Value.
func (v normalizedValue) Set(text string) error {
	text, err := v.normalize(text)
	if err == nil {
		err = v.Value.Set(text)
	}
	// After normalization, these errors mean a whole number that the type cannot hold.
	if errors.Is(err, strconv.ErrRange) || errors.Is(err, strconv.ErrSyntax) {
		err = input.ErrRange
	}
	if err != nil {
		return spellingError{err}
	}
	return nil
}

// spellingError explains how a flag's value must be written.
type spellingError struct{ error }

// normalizeFlags gives every flag of cmd and its subcommands a normalizer.
func normalizeFlags(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if _, done := f.Value.(normalizedValue); done || f.Name == "data" { // data is stored byte for byte
			return
		}
		f.Value = normalizedValue{f.Value, normalizerFor(f)}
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
	pathFlag     = regexp.MustCompile(`^(.*-)?(file|dir)$`)
	spacedEquals = regexp.MustCompile(`\s*=\s*`)
)

// normalizerFor chooses a normalizer by the flag's name, its placeholder in the help, and its type.
func normalizerFor(f *pflag.Flag) normalizer {
	placeholder, _ := pflag.UnquoteUsage(f)
	switch kind := f.Value.Type(); {
	case f.Name == "addr":
		return infallible(func(text string) string { return strings.Join(input.Addresses(text), ",") })
	case f.Name == "peers":
		return infallible(func(text string) string {
			return strings.Join(input.List(spacedEquals.ReplaceAllString(text, "=")), ",")
		})
	case f.Name == "output", f.Name == "dialect", f.Name == "log-level":
		return infallible(normalizeKeyword)
	case f.Name == "on-lost": // a command line, so its quotes must stay
		return infallible(strings.TrimSpace)
	case pathFlag.MatchString(f.Name), placeholder == "file", placeholder == "dir":
		return nodeconfig.Path
	case kind == "duration":
		return normalizeDuration
	case kind == "slot":
		return normalizeSlot
	case kind == "bool":
		return input.Bool
	case kind == "int", kind == "int64", kind == "uint", kind == "uint64":
		return input.Integer
	}
	return infallible(input.Value)
}

// infallible adapts a function that cannot fail to a normalizer.
func infallible(f func(string) string) normalizer {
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
			continue
		}
		args[i], err = nodeconfig.Path(arg)
		if err != nil {
			return fmt.Errorf("%s is %q, %w", names[i], arg, err)
		}
	}
	return nil
}

func normalizeKeyword(text string) string {
	text = strings.ToLower(input.Value(text))
	if text == "warning" {
		return "warn"
	}
	return text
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

// checkExclusiveFlags rejects a command line that sets more than one of the named flags.
func checkExclusiveFlags(cmd *cobra.Command, names ...string) error {
	var set []string
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			set = append(set, "--"+name)
		}
	}
	if len(set) > 1 {
		return usageError{fmt.Errorf("%s cannot be used together", strings.Join(set, " and "))}
	}
	return nil
}
