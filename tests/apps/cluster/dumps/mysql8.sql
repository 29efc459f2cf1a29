-- MySQL dump 10.13  Distrib 8.0.40, for Linux (x86_64)
--
-- Written for this test in the form that mysqldump 8 gives with --databases and --routines.
/*!50503 SET NAMES utf8mb4 */;
/*!40014 SET @OLD_FOREIGN_KEY_CHECKS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
SET @MYSQLDUMP_TEMP_LOG_BIN = @@SESSION.SQL_LOG_BIN;
SET @@SESSION.SQL_LOG_BIN= 0;
SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ '11111111-1111-1111-1111-111111111111:1-9,
22222222-2222-2222-2222-222222222222:1-4';

CREATE DATABASE /*!32312 IF NOT EXISTS*/ `blog` /*!40100 DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci */ /*!80016 DEFAULT ENCRYPTION='N' */;
USE `blog`;

DROP TABLE IF EXISTS `posts`;
CREATE TABLE `posts` (
  `id` int NOT NULL AUTO_INCREMENT,
  `title` varchar(200) COLLATE utf8mb4_0900_as_cs NOT NULL COMMENT 'it''s; not utf8mb4_0900_bin',
  `meta` json DEFAULT NULL,
  `picture` blob,
  `hidden` int DEFAULT NULL /*!80023 INVISIBLE */,
  PRIMARY KEY (`id`),
  KEY `by_title` (`title`) /*!80000 INVISIBLE */
) ENGINE=InnoDB AUTO_INCREMENT=3 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

LOCK TABLES `posts` WRITE;
INSERT INTO `posts` (`id`, `title`, `meta`, `picture`, `hidden`) VALUES (1,'DEFINER=`root`@`%` utf8mb4_0900_ai_ci','{\"a\": 1}',_binary 'a\0\'),\n',7),(2,'Grüße 🙂',NULL,NULL,NULL);
UNLOCK TABLES;
/*!50003 SET collation_connection  = utf8mb4_0900_ai_ci */ ;
DELIMITER ;;
/*!50003 CREATE*/ /*!50017 DEFINER=`root`@`localhost`*/ /*!50003 TRIGGER `trimmed` BEFORE INSERT ON `posts` FOR EACH ROW BEGIN
  -- Don't keep spaces.
  SET NEW.title = TRIM(NEW.title);
END */;;
DELIMITER ;
ALTER DATABASE `blog` CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci ;
DELIMITER ;;
CREATE DEFINER=`admin`@`%` PROCEDURE `add_post`(t text)
BEGIN
INSERT INTO `posts` (title) VALUES
(t);
END ;;
DELIMITER ;
/*!50001 CREATE ALGORITHM=UNDEFINED */
/*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */
/*!50001 VIEW `titles` AS select `posts`.`title` AS `title` from `posts` */;
SET @@SESSION.SQL_LOG_BIN = @MYSQLDUMP_TEMP_LOG_BIN;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_FOREIGN_KEY_CHECKS */;

-- Dump completed on 2026-03-01  2:00:00
