/*M!999999\- enable the sandbox mode */
-- MariaDB dump 10.19
--
-- Server version	10.11.19-MariaDB

/*!40101 SET NAMES utf8mb4 */;
/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
CREATE DATABASE /*!32312 IF NOT EXISTS*/ `source` /*!40100 DEFAULT CHARACTER SET utf8mb4 */;
USE `source`;
DROP TABLE IF EXISTS `fruit`;
CREATE TABLE `fruit` (
  `id` int(11) NOT NULL AUTO_INCREMENT,
  `name` text,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB AUTO_INCREMENT=42 DEFAULT CHARSET=utf8mb4;
LOCK TABLES `fruit` WRITE;
/*!40000 ALTER TABLE `fruit` DISABLE KEYS */;
INSERT INTO `fruit` VALUES
(1,'pêche'),
(2,'it\'s; -- a\r\npear');
INSERT INTO `fruit` VALUES (3,'two;
\\connect lines');
/*!40000 ALTER TABLE `fruit` ENABLE KEYS */;
UNLOCK TABLES;
DELIMITER ;;
/*!50003 CREATE*/ /*!50017 DEFINER=`root`@`localhost`*/ /*!50003 TRIGGER `shout` BEFORE INSERT ON `fruit` FOR EACH ROW BEGIN
  SET NEW.name = upper(NEW.name);
END */;;
DELIMITER ;
/*!50001 CREATE VIEW `menu` AS SELECT 1 AS `name` */;
/*!50001 CREATE VIEW `stock` AS SELECT 1 AS `name` */;
/*!50001 DROP VIEW IF EXISTS `menu`*/;
/*!50001 CREATE ALGORITHM=UNDEFINED */
/*!50013 DEFINER=`root`@`localhost` SQL SECURITY DEFINER */
/*!50001 VIEW `menu` AS select `stock`.`name` AS `name` from `stock` */;
/*!50001 DROP VIEW IF EXISTS `stock`*/;
/*!50001 CREATE VIEW `stock` AS select `fruit`.`name` AS `name` from `fruit` */;
/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;

-- Dump completed on 2027-01-07 10:00:00
