-- What the tests create in a real MySQL. mysql8.sql is the dump that MySQL 8.4 has written of it.
SET NAMES utf8mb4;
CREATE TABLE posts (
  id int PRIMARY KEY AUTO_INCREMENT,
  slug varchar(24) UNIQUE,
  title varchar(200) COLLATE utf8mb4_0900_as_cs NOT NULL COMMENT 'it''s; not utf8mb4_0900_bin',
  meta json,
  picture blob,
  hidden int INVISIBLE,
  pinned int,
  KEY by_title (title) INVISIBLE
);
-- The two tables refer to each other, so neither can be dropped first.
CREATE TABLE comments (
  id int PRIMARY KEY,
  slug varchar(24),
  token char(8) COLLATE utf8mb4_0900_bin,
  FOREIGN KEY (slug) REFERENCES posts (slug)
);
ALTER TABLE posts ADD FOREIGN KEY (pinned) REFERENCES comments (id);
INSERT INTO posts (slug, title, meta, picture, hidden) VALUES
  ('first', 'DEFINER=`root`@`%` utf8mb4_0900_ai_ci', '{"a": 1}', x'610027292C0A', 7),
  ('second', 'Grüße 🙂', NULL, NULL, NULL);
INSERT INTO comments VALUES (1, 'first', 'aB');
CREATE VIEW titles AS SELECT title FROM posts;
CREATE FUNCTION first_slug() RETURNS varchar(24) READS SQL DATA RETURN (SELECT MIN(slug) FROM posts);
CREATE PROCEDURE find_post(wanted varchar(24)) SELECT id FROM posts WHERE slug = wanted;
DELIMITER ;;
CREATE TRIGGER trimmed BEFORE INSERT ON posts FOR EACH ROW BEGIN
  -- Don't keep spaces.
  SET NEW.title = TRIM(NEW.title);
END;;
CREATE PROCEDURE add_post(t text) BEGIN
INSERT INTO `posts` (title) VALUES
(t);
END;;
