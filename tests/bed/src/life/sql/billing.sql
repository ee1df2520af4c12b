-- What a second application creates by itself on an empty server.
CREATE DATABASE billing CHARACTER SET latin1;
CREATE TABLE billing.rates (
  id INT AUTO_INCREMENT PRIMARY KEY, `name of it` VARCHAR(20), rate DECIMAL(65, 30), since TIMESTAMP NULL, term TIME(2)
)
