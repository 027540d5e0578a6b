-- A SQLite database that commit 91b0821 wrote, as its dump.
BEGIN TRANSACTION;
CREATE TABLE "raftlease" (
  name       TEXT NOT NULL PRIMARY KEY COLLATE BINARY, -- compared byte by byte
  owner      TEXT NOT NULL COLLATE BINARY,             -- '' when released
  token      INTEGER NOT NULL,                         -- of the last grant; stays after release
  ttl        INTEGER NOT NULL,                         -- asked for, in milliseconds
  expires    INTEGER NOT NULL,                         -- UTC milliseconds
  data_token INTEGER NOT NULL,                         -- the token that wrote data; 0 when there is none
  data       BLOB,                                     -- kept by Put
  updated    INTEGER NOT NULL                          -- UTC milliseconds of the last change
);
INSERT INTO "raftlease" VALUES('kept/1','owner-1',1,72000000,1798336873612,1,X'726F772031',1798264801752);
INSERT INTO "raftlease" VALUES('kept/2','owner-2',2,72000000,1798336873832,2,X'726F772032',1798264801925);
INSERT INTO "raftlease" VALUES('kept/3','owner-3',3,72000000,1798336874065,3,X'726F772033',1798264802150);
CREATE TABLE "raftlease_tokens" (
  id    INTEGER NOT NULL PRIMARY KEY CHECK (id = 1),
  token INTEGER NOT NULL -- the last one granted, of all names
);
INSERT INTO "raftlease_tokens" VALUES(1,3);
CREATE TRIGGER "raftlease_token_kept" AFTER UPDATE OF token ON "raftlease"
WHEN new.token > old.token
BEGIN
  UPDATE "raftlease_tokens" SET token = new.token WHERE token < new.token;
END;
COMMIT;
