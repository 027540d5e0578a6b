// Package redact removes credentials from text, for the errors of the command and the records of jobs.
//
// A program can print a credential in any syntax, so a list of syntaxes is never complete. [Credentials] applies three
// general rules instead, in this order:
//
//  1. By value (values.go). The process knows the credentials in its environment, and removes them wherever they stand and
//     however their punctuation is escaped. It exempts a value that a text may have for another reason, such as a word or
//     the name of the database, because the gap would tell a reader the password.
//  2. By key (keys.go). A key is the text that announces a password, such as "password:" or "--password". One table lists
//     the keys. Whatever follows a key goes, up to the end of its field, unless it is known to be no password.
//  3. By position (redact.go, urls.go and fields.go). Connection strings, URLs and HTTP headers have fixed places for credentials.
//
// The cause of an error must survive, as in "read password: no such file". Where a text is ambiguous, the credential takes
// precedence, so a short clause after a key can be lost. A secret stays if it is not in the environment and nothing
// announces it, or if the program has encoded it, for example in base64.
//
// To hide a further form, correct one of the rules, and add no pattern for that form alone. The corpus in the tests of
// package jobrecord measures both the leaks and the lost causes. Every rule must take linear time.
//
// Remove credentials before you shorten a text, because a cut can separate a password from its key.
//
// The command's own errors need their URLs and contain no output of a program. They use only [Passwords], and [Keys] for a
// secret or a private key that a user gave in place of a path.
package redact
